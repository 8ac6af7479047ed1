"""Update pinned images and skills to the versions that their tags and branches now point to.

`run.py` is the `upgrade` command, and the place to start reading. Two other commands ask publishers similar
questions, and so also live here: `verification.py` serves `verify`, and `add_skill.py` and `published.py`
serve `add-skill`.
"""
