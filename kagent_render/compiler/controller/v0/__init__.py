"""Compile the agents of kagent 0.x into locks. Start with `agents.py`."""
