"""Call the models of the `python` engine through pydantic-ai."""
