"""Run `claude` and `codex` agents with the Claude Code and Codex CLIs, which ship with their Python SDKs.

The CLI is used only to send requests to the model. Its built-in tools, such as the shell, are disabled, and
it calls back into this process for every tool. Approvals, pins and the saved conversation therefore work as
they do on the `python` engine. See docs/design/decisions.md.

Start with `session.py`, which has what the two CLIs share. `claude.py` and `codex.py` each drive one of them.
"""
