"""The rules of `--fail-on risk`, with one module for each.

Each module has a function `list_grants`, which takes the profile of one agent and yields what one commit
allows it. `table.py` lists the rules, and docs/reference/risk.md has examples of edits that fail them.
"""
