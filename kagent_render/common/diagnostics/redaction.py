"""Make text and addresses from outside the project safe to show in a message.

A file name in a downloaded archive can contain terminal escape sequences, and a URL can contain a password.
Messages end up in CI logs and pull request comments, so such values pass through these functions first. To
find credentials in the values of manifests, see `redaction/`.
"""

from __future__ import annotations

import re
from typing import Final

from kagent_render.common.syntax import has_userinfo

_MAX_TEXT_LENGTH: Final = 120
_SSH_HOST: Final = r"([\w.][\w.+-]*@)?(\w[\w.-]*|\[[0-9a-f:]+\])"
_SSH_ADDRESS: Final = rf"ssh://{_SSH_HOST}(:\d+)?/\S+|{_SSH_HOST}:(?!//|:)[^\s@]+"
_WITHOUT_PASSWORD: Final = re.compile(r"\.{0,2}/(?!/)|[\w+.-]+://(localhost|[\w-]+\.[\w.-]+)(:\d+)?/")
"""Matches the start of a local path, or of a URL that goes straight to a host name and its path."""


def sanitize_text(text: str) -> str:
    """Truncate untrusted text and replace backticks and control characters, for quoting in a message."""
    shown = "".join(
        char if char.isprintable() and char != "`" else "�" for char in text[: _MAX_TEXT_LENGTH + 1]
    )
    return shown if len(shown) <= _MAX_TEXT_LENGTH else f"{shown[:_MAX_TEXT_LENGTH]}…"


def is_ssh_address(address: str) -> bool:
    """Return whether Git reads `address` as `ssh://[USER@]HOST[:PORT]/PATH` or `[USER@]HOST:PATH`."""
    return re.fullmatch(_SSH_ADDRESS, address) is not None


def redact_url(url: str) -> str:
    """Return a URL without its credentials, query and fragment, for quoting in a message.

    A password may have any character, because people forget to percent-encode it. So nothing before the last
    `@` is shown. The exceptions are an SSH address, and an `@` that is clearly in a path: a reviewer must
    see the real host of `https://evil.example/@github.com/acme/skills`.
    """
    if _WITHOUT_PASSWORD.match(url) or (is_ssh_address(url) and not re.search(":[^/].*@", url)):
        return sanitize_text(re.split("[?#]", url)[0])
    scheme = match[0] if (match := re.match(r"[\w+.-]+://", url)) else ""
    hidden, _, location = url.removeprefix(scheme).rpartition("@")
    # In `https://host?user=a@b&key=c`, what follows the `@` is the rest of a query.
    if re.search("[?#].*=", hidden):
        return f"{scheme}…"
    # In `https://host/team@b`, it may be the rest of a path, and must not pass for the host.
    gap = "…@" if hidden and not has_userinfo(url) else ""
    return sanitize_text(scheme + gap + re.split("[?#]", location)[0])
