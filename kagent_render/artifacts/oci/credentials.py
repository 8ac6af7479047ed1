"""Look up registry credentials in Docker and Podman configuration files and credential helpers."""

from __future__ import annotations

import base64
import contextlib
import os
import re
import signal
import subprocess
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from kagent_render.artifacts.oci.errors import OciError, fetch_error
from kagent_render.artifacts.oci.reference import DOCKER_HUB, HUB_NAMES, Endpoint
from kagent_render.formats.json import InvalidJsonError, read_json
from kagent_render.net import run_with_timeout, sanitize_text
from kagent_render.trust import PROBE_HOST

_HELPER_TIMEOUT_SECONDS: Final = 10
_HUB_SERVER: Final = "https://index.docker.io/v1/"

_MAX_CONFIG_BYTES: Final = 1 << 20
_STRING_FIELDS: Final = ("auth", "username", "password", "identitytoken")
_SCHEME_AND_VERSION: Final = re.compile(r"^https?://|(?:/v[12])?/?$")

_HELPER_SUFFIX: Final = re.compile(r"[A-Za-z0-9_.-]+")
_MAX_OUTPUT_BYTES: Final = 1 << 16
_NOT_FOUND_OUTPUT: Final = b"credentials not found"


class Keychain:
    """The user's registry credentials. Results from credential helpers are cached per registry."""

    def __init__(
        self, environment: Mapping[str, str] | None = None, timeout: float = _HELPER_TIMEOUT_SECONDS
    ) -> None:
        self._environment = os.environ if environment is None else environment
        self._timeout = timeout
        self._helper_cache: dict[tuple[str, str], Login | None] = {}
        self._lock = threading.Lock()

    def find_login(self, endpoint: Endpoint) -> Login | None:
        """Return the credentials from the first configuration file that has any for `endpoint`.

        Raises:
            OciError: A file is invalid or a credential helper failed.
        """
        for path in config_files(self._environment):
            if login := self._find_in_config(read_config(path), endpoint):
                return login
        return None

    def _find_in_config(self, config: DockerConfig, endpoint: Endpoint) -> Login | None:
        """Return the registry credentials that one Docker or Podman configuration file provides, if any.

        As in Docker, the order is the registry's own helper (`credHelpers`), the default helper
        (`credsStore`), then the credentials stored in the file (`auths`).
        """
        hosts = _host_aliases(endpoint)
        suffix = next((config.helpers[host] for host in hosts if host in config.helpers), config.store)
        if suffix and (login := self._query_helper(suffix, endpoint.host)):
            is_scoped = any(host in config.helpers for host in hosts) or not self._is_catch_all(suffix)
            return replace(login, is_scoped=is_scoped)
        logins = (config.find_login(key) for host in hosts for key in _lookup_keys(host, endpoint.repository))
        return next((login for login in logins if login), None)

    def _is_catch_all(self, suffix: str) -> bool:
        try:
            login = self._query_helper(suffix, PROBE_HOST)
        except OciError:
            return False  # some helpers fail for a registry that they do not know
        return login is not None and bool(login.secret)

    def _query_helper(self, suffix: str, host: str) -> Login | None:
        server = _HUB_SERVER if host == DOCKER_HUB else host
        with self._lock:
            if (suffix, host) not in self._helper_cache:
                login = query_helper(suffix, server, self._environment, self._timeout)
                self._helper_cache[suffix, host] = login
            return self._helper_cache[suffix, host]


def _host_aliases(endpoint: Endpoint) -> tuple[str, ...]:
    return tuple(sorted(HUB_NAMES)) if endpoint.host == DOCKER_HUB else (endpoint.host,)


def _lookup_keys(host: str, repository: str) -> tuple[str, ...]:
    """Return the keys to look for in the `auths` section of a Docker or Podman configuration file.

    As in Podman, the most specific comes first: `ghcr.io/team/app`, `ghcr.io/team`, then `ghcr.io`.
    """
    segments = repository.split("/")
    return tuple("/".join((host, *segments[:count])) for count in range(len(segments), -1, -1))


@dataclass(frozen=True, slots=True)
class Login:
    """Registry credentials.

    Attributes:
        is_token: `secret` is an identity token instead of a password.
        is_scoped: False if the credentials come from a helper that returns them for any host. They are
            then sent only to registries in KAGENT_TRUSTED_ORIGINS.
    """

    username: str
    secret: str = field(repr=False)
    is_token: bool = False
    is_scoped: bool = field(default=True, compare=False)


@dataclass(frozen=True, slots=True)
class DockerConfig:
    """A parsed configuration file, with registry names normalized by `normalize_server`."""

    path: Path
    auths: Mapping[str, Any] = field(default_factory=dict, repr=False)
    helpers: Mapping[str, str] = field(default_factory=dict)
    store: str | None = None

    def find_login(self, server: str) -> Login | None:
        """Return the credentials in `auths` for `server`. Raises OciError if the entry is invalid."""
        entry = self.auths.get(server) or {}
        if not isinstance(entry, dict) or not all(
            isinstance(entry.get(key, ""), str) for key in _STRING_FIELDS
        ):
            raise _config_error(
                self.path, f"has an entry for `{sanitize_text(server)}` that is not a mapping of strings"
            )
        if entry.get("identitytoken"):
            return Login("", entry["identitytoken"], is_token=True)
        if entry.get("auth"):
            return self._decode_auth(entry["auth"], server)
        if entry.get("username") and entry.get("password"):
            return Login(entry["username"], entry["password"])
        return None

    def _decode_auth(self, auth: str, server: str) -> Login:
        try:
            username, colon, password = base64.b64decode(auth, validate=True).decode().partition(":")
        except ValueError:
            colon = ""
        if not colon:
            raise _config_error(
                self.path,
                f"has an `auth` for `{sanitize_text(server)}` that is not base64 of `USER:PASSWORD`",
            )
        return Login(username, password.rstrip("\0"))


def normalize_server(server: str) -> str:
    """Lowercase a registry address and remove its scheme, API version and trailing slash."""
    return _SCHEME_AND_VERSION.sub("", server.strip()).lower()


def config_files(environment: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files to search: `REGISTRY_AUTH_FILE` if it is set, or else Docker's and Podman's."""
    if named := environment.get("REGISTRY_AUTH_FILE"):
        return (Path(named),)
    home = environment.get("HOME") or ""
    docker = environment.get("DOCKER_CONFIG") or (home and f"{home}/.docker")
    runtime = environment.get("XDG_RUNTIME_DIR")
    found = (docker and f"{docker}/config.json", runtime and f"{runtime}/containers/auth.json")
    return tuple(Path(path) for path in found if path)


def read_config(path: Path) -> DockerConfig:
    """Read a configuration file, treating a missing one as empty. Raises OciError if it is invalid."""
    try:
        with path.open("rb") as file:
            data = file.read(_MAX_CONFIG_BYTES + 1)
    except (FileNotFoundError, NotADirectoryError):
        return DockerConfig(path)
    except OSError as error:
        raise _config_error(path, f"cannot be read: {error.strerror}") from None
    if len(data) > _MAX_CONFIG_BYTES:
        raise _config_error(path, "is larger than 1 MiB")
    try:
        fields = read_json(data)
    except InvalidJsonError as invalid:
        raise _config_error(path, str(invalid)) from None
    return _parse_config(path, fields)


def _parse_config(path: Path, fields: object) -> DockerConfig:
    if not isinstance(fields, dict):
        raise _config_error(path, "is not a JSON object")
    auths, helpers = fields.get("auths") or {}, fields.get("credHelpers") or {}
    store = fields.get("credsStore") or None
    if not isinstance(auths, dict):
        raise _config_error(path, "has an `auths` field that is not an object")
    if not isinstance(helpers, dict) or not all(isinstance(suffix, str) for suffix in helpers.values()):
        raise _config_error(path, "has a `credHelpers` that is not a mapping of strings")
    if store is not None and not isinstance(store, str):
        raise _config_error(path, "has a `credsStore` that is not a string")
    return DockerConfig(path, _normalize_keys(auths), _normalize_keys(helpers), store)


def _normalize_keys(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {normalize_server(server): value for server, value in fields.items()}


def _config_error(path: Path, problem: str) -> OciError:
    return fetch_error(
        f"the registry requires credentials, but `{sanitize_text(str(path))}` {problem}",
        "fix the file, or log in again with `docker login`",
    )


def query_helper(suffix: str, server: str, environment: Mapping[str, str], timeout: float) -> Login | None:
    """Run `docker-credential-<suffix> get` and return its credentials for `server`, if any.

    Errors never quote the helper's output, because it may contain secrets.

    Raises:
        OciError: The helper failed, printed invalid output or took more than `timeout` seconds.
    """
    if not _HELPER_SUFFIX.fullmatch(suffix):
        raise fetch_error(
            f"the credential helper `{sanitize_text(suffix)}` is not a valid program name",
            "fix `credHelpers` or `credsStore` in Docker's configuration",
        )
    program = f"docker-credential-{suffix}"
    status, output = _run_helper(program, server, environment, timeout)
    if status and _NOT_FOUND_OUTPUT in output.lower():
        return None
    if status or len(output) > _MAX_OUTPUT_BYTES:
        raise _helper_error(
            program, f"failed with status {status}" if status else "returned more than 64 KiB"
        )
    return _parse_helper_output(program, output)


def _run_helper(
    program: str, server: str, environment: Mapping[str, str], timeout: float
) -> tuple[int, bytes]:
    try:
        process = subprocess.Popen(  # noqa: S603  (the user configured this helper)
            [program, "get"],
            env=dict(environment),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
    except OSError:
        raise _helper_error(program, "cannot be started") from None
    try:
        return run_with_timeout(timeout, lambda: _communicate(process, server))
    except TimeoutError:
        raise _helper_error(program, "timed out") from None
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def _communicate(process: subprocess.Popen[bytes], server: str) -> tuple[int, bytes]:
    assert process.stdin
    assert process.stdout
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(server.encode())
        process.stdin.close()
    output = process.stdout.read(_MAX_OUTPUT_BYTES + 1)
    return (0 if len(output) > _MAX_OUTPUT_BYTES else process.wait()), output


def _parse_helper_output(program: str, output: bytes) -> Login:
    try:
        fields = read_json(output)
    except InvalidJsonError:
        fields = None
    found = fields if isinstance(fields, dict) else {}
    username, secret = found.get("Username"), found.get("Secret")
    if not isinstance(username, str) or not isinstance(secret, str):
        raise _helper_error(program, "returned invalid credentials")
    if username == "<token>":
        return Login("", secret, is_token=True)
    return Login(username, secret)


def _helper_error(program: str, problem: str) -> OciError:
    return fetch_error(
        f"the credential helper `{program}` {problem}",
        f"run `{program} get` to debug it, or fix `credHelpers` and `credsStore` in Docker's configuration",
    )
