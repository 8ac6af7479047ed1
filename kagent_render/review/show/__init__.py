"""Describe agents from their locks, for the `show` command.

`agents.py` compiles the projects and picks the agents. `description.py` turns each lock into JSON data
without credentials, and `text.py` lays that data out for a terminal. Nothing here decides a verdict.
"""
