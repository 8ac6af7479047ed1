"""Describe the agents in one version of a repository, for the `show` command.

Start with `report.py`, from which every output format is written. `selection.py` compiles and selects the
agents, and `agents.py` gathers what is shown about each: its abilities, its settings (`description.py`) and
the state of its rendered output (`revisions.py`). `gaps.py` says what may be missing, and `proposal.py` how
to configure the repository so that less is. `table.py` formats the summary.
"""
