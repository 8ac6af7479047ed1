"""Send an agent's conversation to a model.

`history.py` keeps the conversation in one format for all engines, and `requests.py` turns it into a request
for a `ModelCaller`. That class is the only part in which the engines differ: `python` calls the model through
pydantic-ai, and `sdk` through Claude Code or Codex. An image may have only one engine's SDK, so a caller is
imported only once the configuration has selected it.
"""
