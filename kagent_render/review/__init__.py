"""Semantic diff: how two versions of a repository differ, and whether any agent gains access.

`diff` is the entry point. It compiles each side (`snapshot`), reduces each agent to comparable values
(`facts`), and classifies the differences (`changes`) using a rule table (`topics`). The result (`model`)
is formatted by `text`, `markdown` or `page`.
"""
