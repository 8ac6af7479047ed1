"""Runs the agents of the `python` Harness variant, using pydantic-ai to call models and tools."""
