"""Draw agents from their locks, and find the users of an object, for the `graph` command.

`sandboxes.py` decides what is in the picture, and `diagram.py` writes it. `impact.py` answers `--impact`.
"""
