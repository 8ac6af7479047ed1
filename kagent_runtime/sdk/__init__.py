"""Run `claude` and `codex` agents with the Claude Code and Codex CLIs, which ship with their Python SDKs.

The CLI sends the requests to the model. Its built-in tools are disabled, and it calls back into this
process for every tool. See docs/design/decisions.md.
"""
