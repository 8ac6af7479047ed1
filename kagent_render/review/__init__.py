"""Review a change by comparing the locks before and after it. Start reading at `diff.py`."""
