"""Semantic diff: how two versions of a repository differ, and whether any agent gains access.

Start at `diff.py`, which explains how the gate decides. `wording` and `layout` arrange the result (`model`)
for a reader, and `text`, `markdown`, `page` and `annotations` print it.
"""
