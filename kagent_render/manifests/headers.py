"""Find the HTTP headers that cannot be sent to a model or an MCP server.

Such a header fails every request, with an error that seems to blame the server. The usual cause is a value
from a `|` block or from a file, which ends in a line break.

No HTTP client sends what `check_header` reports. kagent-runtime's clients also require `is_header_value`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document

FORBIDDEN_HEADERS = frozenset(
    {
        "connection",
        "content-length",
        "cookie",
        "host",
        "http2-settings",
        "keep-alive",
        "proxy-authenticate",
        "proxy-authorization",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    }
)
"""Headers that cannot carry a Secret: cookies, and those that control the connection (RFC 9110 §7.6.1)."""

_HEADER_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_HEADER_VALUE = re.compile(r"(?:[!-~](?:[ -~\t]*[!-~])?)?")
_CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")


def is_header_name(text: str) -> bool:
    """Return whether `text` is a valid header name (RFC 9110 §5.6.2)."""
    return _HEADER_NAME.fullmatch(text) is not None


def is_header_value(text: str) -> bool:
    """Return whether `text` is printable ASCII without leading or trailing whitespace."""
    return _HEADER_VALUE.fullmatch(text) is not None


def check_header(document: Document, field: FieldPath, name: str, value: str) -> Iterator[Diagnostic]:
    """Report a header that HTTP does not allow (RFC 9110 §5.5). The value is never shown."""
    if not is_header_name(name):
        message, hint = (
            "the header cannot be sent, because its name is invalid",
            "use letters, digits and `-`",
        )
    elif _CONTROL_CHARACTER.search(value):
        message = "the header cannot be sent, because its value has a line break or a control character"
        hint = "write the value on one line; a `|` block ends in a line break, but a `|-` block does not"
    else:
        return
    yield document.diagnostic(Reason.CAPABILITY_UNSUPPORTED, field, message, hint=hint, sensitive=True)
