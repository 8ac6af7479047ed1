"""Step 2: resolve each template's prompt, model, tools and skills. Start with `templates.py`."""
