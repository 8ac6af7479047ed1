"""The header with which an application names the user for whom it is calling.

The server cannot verify this name. It only keeps the conversations of one application's users apart, and
grants nothing that the application does not have. See docs/guides/access-control.md.
"""

from __future__ import annotations

import re
from typing import Final

END_USER_HEADER: Final = "x-kagent-end-user"

END_USER_FORMAT: Final = "1 to 256 visible ASCII characters, without spaces"

_NAME: Final = re.compile("[!-~]{1,256}")


def is_end_user(name: str) -> bool:
    """Return whether `name` can name an end user. gRPC and HTTP both carry such a header unchanged."""
    return _NAME.fullmatch(name) is not None
