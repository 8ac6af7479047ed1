"""Observe the calls to both models and tools: trace them, and check the bodies of their responses."""
