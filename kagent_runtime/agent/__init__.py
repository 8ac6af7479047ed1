"""Answer a message: the agent loop, which is the same for all engines.

Start with `loop.py`, which calls the model and runs its tools until the model has an answer. `output.py`
checks that answer against the template's schema. If the provider rejects a conversation, `recovery.py` finds
a form of it that the provider accepts. `compaction.py` shortens a conversation, and `truncation.py` detects a
server that would read only part of one, with the help of `counts.py`. `approvals.py` keeps the approval of
a call whose MCP session was lost.
"""
