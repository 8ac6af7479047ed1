"""Compare two versions of a repository, and report what changes for each agent.

Start reading at `diff.py`, which runs the comparison and explains how the gates decide. Its result is a
`Review` (see `model.py`). `fields.py` turns each change into a line of text, and `layout.py` groups the
lines. `text.py`, `markdown.py`, `page.py` and `annotations.py` then produce the output formats.
"""
