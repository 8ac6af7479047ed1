"""Read the settings in the user's Git configuration that affect HTTP requests. See git-config(1).

As with `git clone`, the configuration of the current repository does not apply.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

from kagent_render.git.credentials import GitCredentials, query_git
from kagent_render.trust import parse_origin

_TIMEOUT_SECONDS: Final = 10
_HTTP_URL: Final = re.compile(r"(https?://)(?:([^/]*)@)?(.*)", re.DOTALL)
_CA_SETTINGS: Final = {"GIT_SSL_CAINFO": "http.sslCAInfo", "GIT_SSL_CAPATH": "http.sslCAPath"}
_UNSUPPORTED: Final = ("http.sslVerify", "http.sslCert", "http.extraHeader", "http.cookieFile")


@dataclass(frozen=True, slots=True)
class RemoteConfig:
    """The user's Git settings for connecting to one remote repository.

    Attributes:
        url: The repository's URL after `insteadOf` is applied.
        mirror: The scheme, host and port that an `insteadOf` rule redirects to, or "" without such a rule.
        credentials: The username and password in that rule. They may be sent only to `mirror`.
        proxy: The value of `http.proxy`. An empty string disables proxies.
        ca_bundles: The name and value of each setting that adds trusted CAs.
        ignored: The settings that Git would apply but this client does not support.
    """

    url: str
    mirror: str
    credentials: GitCredentials | None
    proxy: str | None
    ca_bundles: tuple[tuple[str, str], ...]
    ignored: tuple[str, ...]


def read_remote_config(url: str) -> RemoteConfig:
    """Return the user's Git settings for a repository URL, such as its proxy and trusted CAs.

    If Git is not installed, only environment variables such as `GIT_SSL_CAINFO` are read.
    """
    entries = _query_config("--get-regexp", r"^(url|http)\.")
    rules = [
        (prefix, key.removeprefix("url.").removesuffix(".insteadof"))
        for key, prefix in entries
        if key.endswith(".insteadof") and url.startswith(prefix)
    ]
    mirror, credentials, ignored = "", None, []
    if rules:
        prefix, base = max(rules, key=lambda rule: len(rule[0]))
        if match := _HTTP_URL.fullmatch(base):
            scheme, userinfo, rest = match.groups("")
            url, mirror = scheme + rest + url.removeprefix(prefix), parse_origin(scheme + rest) or ""
            user, _, password = userinfo.partition(":")
            credentials = GitCredentials(unquote(user), unquote(password)) if userinfo else None
        else:
            ignored.append("`insteadOf` with a URL that is not HTTP or HTTPS")
    http = dict(_query_config("--get-urlmatch", "http", url)) if entries else {}
    ignored += [f"`{key}`" for key in _UNSUPPORTED if key.lower() in http]
    bundles = []
    for variable, key in _CA_SETTINGS.items():
        if path := os.environ.get(variable):
            bundles.append((variable, path))
        elif path := http.get(key.lower()):
            bundles.append((key, os.path.expanduser(path)))  # noqa: PTH111  (Path raises for unknown users)
    return RemoteConfig(url, mirror, credentials, http.get("http.proxy"), tuple(bundles), tuple(ignored))


def _query_config(*arguments: str) -> list[tuple[str, str]]:
    output = os.fsdecode(query_git(["config", "--null", *arguments], b"", _TIMEOUT_SECONDS))
    return [entry.partition("\n")[::2] for entry in output.split("\0")[:-1]]
