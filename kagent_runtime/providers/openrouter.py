"""Keep OpenRouter from dropping the middle of a conversation.

By default, it does that for every model whose context window has at most 8,192 tokens. If a request forbids
it, OpenRouter reports an overflow instead, and the runtime summarizes the conversation. See
https://openrouter.ai/docs/guides/features/message-transforms.
"""

from __future__ import annotations

from urllib.parse import urlsplit


def is_openrouter(url: str) -> bool:
    """Return whether a URL is on OpenRouter's domain."""
    return f".{urlsplit(url).hostname}".endswith(".openrouter.ai")


def forbid_dropping(url: str) -> dict[str, object]:
    """Return the fields to add to a request's body. Other servers get none, because they may reject them."""
    if not is_openrouter(url):
        return {}
    # `transforms` is the earlier form of the same switch.
    return {"plugins": [{"id": "context-compression", "enabled": False}], "transforms": []}
