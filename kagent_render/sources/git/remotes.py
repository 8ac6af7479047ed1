"""Decide whether a Git URL names this repository.

One repository has many addresses, such as `https://github.com/acme/fleet` and
`ssh://git@ssh.github.com:443/acme/fleet.git`. The caller says which addresses are known to be ours, and
`match_repository` compares another one with them. `to_http_url` gives the address to write in a manifest.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from enum import Enum, auto
from pathlib import Path
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.redaction import is_ssh_address
from kagent_render.sources.git.command import GitRunner

_ADDRESS: Final = re.compile(
    r"""
    (?: (?P<scheme> [\w+]+ ) :// )?
    (?: [^/]* @ )?
    (?P<host> \[ [^]]* \] | [^:/]* )
    (?(scheme) (?: : (?P<port> \d+ ) )? )    # In `git@host:1/repo`, the number is a directory.
    :? (?P<path> .* )
    """,
    re.VERBOSE | re.DOTALL,
)
_SSH_SUBDOMAIN: Final = re.compile(r"^(alt)?ssh\.")
"""GitHub, GitLab, Bitbucket and Azure DevOps offer SSH on such a subdomain."""


class Match(Enum):
    """How a URL relates to this repository."""

    SAME = auto()
    SAME_NAME = auto()
    """Only `owner/name` is ours. It may be a mirror, or the server's name inside a cluster."""
    OTHER = auto()
    UNKNOWN = auto()
    """There is no URL, or none to compare it with."""


class _Address(NamedTuple):
    host: str
    path: list[str]
    http_port: str | None
    """Empty for the default port. None for SSH, whose port says nothing about that of HTTP."""


def list_remotes(repository: Path | None) -> dict[str, str]:
    """Return the URL of each remote of a clone by its key, such as `remote.origin.url`.

    The result is empty outside Git, and if Git cannot read the repository.

    Raises:
        GitUnavailableError: Git is missing, or refuses the repository.
    """
    if repository is None:
        return {}
    found = GitRunner(repository).run("config", "--get-regexp", r"^remote\..*\.url$", accept=None)
    settings = (line.partition(" ") for line in found.text.splitlines())
    return {key: url for key, _, url in settings}


def match_repository(url: str, own_urls: Iterable[str]) -> Match:
    """Compare a URL or SSH address with those of this repository. An empty one counts as unknown."""
    address, known = _parse_address(url), [_parse_address(own) for own in own_urls if own]
    if not url or not known:
        return Match.UNKNOWN
    for own in known:
        ports = {own.http_port, address.http_port} - {None}
        if (own.host, own.path) == (address.host, address.path) and len(ports) <= 1:
            return Match.SAME
    return Match.SAME_NAME if any(own.path[-2:] == address.path[-2:] for own in known) else Match.OTHER


def to_http_url(address: str) -> str:
    """Return the HTTP URL for a remote's address, without credentials, or "" for one such as a local path."""
    if is_ssh_address(address) and (parts := _ADDRESS.fullmatch(address)):
        # Azure DevOps serves `v3/ORGANIZATION/PROJECT/NAME` as `ORGANIZATION/PROJECT/_git/NAME`.
        path = re.sub(r"^v3/([^/]+/[^/]+)/", r"\1/_git/", parts["path"].lstrip("/"))
        return f"https://{_SSH_SUBDOMAIN.sub('', parts['host'])}/{path}"
    return re.sub(r"://.*@", "://", address) if re.match("https?://", address) else ""


def _parse_address(url: str) -> _Address:
    """Split an address, and drop what hosting services add for only one of the two protocols."""
    parts = _ADDRESS.fullmatch(url.lower())
    assert parts is not None  # Every part is optional.
    path = parts["path"].strip("/").removesuffix(".git")
    # Azure DevOps has `v3/` for SSH and `_git/` for HTTPS, and Bitbucket Data Center has `scm/` for HTTPS.
    segments = re.sub(r"^(v3|scm)/(?=.*/)|(?<=/)_git/", "", path).split("/")
    host = _SSH_SUBDOMAIN.sub("", parts["host"])
    port = "" if parts["port"] in (None, "80", "443") else parts["port"]
    return _Address(host, segments, port if parts["scheme"] in ("http", "https") else None)
