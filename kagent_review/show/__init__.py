"""Describe the agents in one version of a repository, for the `show` command.

Start with `report.py`, which compiles and selects the agents, and returns their abilities as JSON data.
`description.py` adds each agent's settings to that data, and `revisions.py` the state of its rendered output.
Every output format is written from this same data, starting with the table in `table.py`.
"""
