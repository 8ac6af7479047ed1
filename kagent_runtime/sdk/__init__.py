"""Run the agents of the `claude` and `codex` Harness variants on the CLIs that their SDKs bundle.

The CLI holds the conversation with the model. Its built-in tools are disabled, and it calls back into this
process for every tool. See docs/design/decisions.md.
"""
