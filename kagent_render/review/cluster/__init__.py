"""Compare a live cluster with Git, for `diff --cluster`. Start with `diff.py`."""
