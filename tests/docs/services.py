"""Stand-ins for what a page asks its reader to bring, such as a model or a registry."""

from __future__ import annotations

import hashlib
import re
import secrets
from collections.abc import Callable

from tests.docs.markdown import read_page
from tests.docs.shell import Shell


def _provide_tokens(shell: Shell) -> None:
    """Put a random token for each user into `~/.tokens`, and show its hash as the one on the page."""
    directory = shell.home / ".tokens"
    directory.mkdir()
    page = read_page("docs/guides/access-control.md")
    for user, shown_hash in re.findall(r"^  - subject: (\w+)\n(?:.*groups.*\n)? +sha256: (\w+)", page, re.M):
        token = secrets.token_hex(32)
        (directory / f"{user}.token").write_text(f"{token}\n")
        shell.substitute(shown_hash, hashlib.sha256(token.encode()).hexdigest())


SERVICES: dict[str, Callable[[Shell], None]] = {
    "docs/guides/access-control.md": _provide_tokens,
}
"""For each page that needs something, the function that provides it before the page's first step."""
