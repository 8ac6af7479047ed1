"""Step 2: read and download what the compiler needs. Start with `loading.py`."""
