"""Edit a repository so that its agents can do less. See docs/guides/hardening.md.

Start reading at `trial.py`, which tries a fix such as `read-only` in these steps:

1. `recipes.py` proposes edits, and `places.py` finds the file in which to make each one.
2. `version.py` evaluates the repository with those edits in memory. `splice.py` changes the text.
3. `checks.py` rejects the edits that have no effect or do harm.
4. `effects.py` says what the agents lose through the others.
"""
