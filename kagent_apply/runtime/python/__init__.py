"""The engine for the `python` variant, built on pydantic-ai."""
