"""The settings model, from which the `serve` flags and their help text are generated."""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Final, Literal

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field

from kagent_render.common.diagnostics.redaction import is_ssh_address
from kagent_render.common.fs import CONFIG_FILE

DEFAULT_LISTEN: Final = "127.0.0.1:8084"
"""The port that kagent uses, on the loopback interface."""

EMBEDDED: Final = "embedded"
"""The `--substrate` value that selects the local backend."""

_LISTEN: Final = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+):(?P<port>[0-9]{1,5})")
_SUBSTRATE: Final = re.compile(r"dns:///(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+):[0-9]{1,5}")
_LABEL: Final = "[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_STORE: Final = re.compile(r"(?:sqlite:///|postgresql://).+", re.DOTALL)
_MAX_PORT: Final = 65_535
Seconds = Annotated[float, Field(gt=0, le=86_400, allow_inf_nan=False)]
Count = Annotated[int, Field(ge=1, le=1_000_000)]
_NAMESPACE: Final = re.compile(_LABEL)


def _validate_listen(text: str) -> str:
    match = _LISTEN.fullmatch(text)
    if match is None or int(match["port"]) > _MAX_PORT:
        raise ValueError(f"must be `HOST:PORT`, such as `{DEFAULT_LISTEN}`")
    return text


def _validate_namespaces(names: tuple[str, ...]) -> tuple[str, ...]:
    if not all(_NAMESPACE.fullmatch(name) for name in names):
        raise ValueError("contains an invalid namespace name")
    return names


def _validate_root(text: str) -> str:
    if text.startswith("/") or ".." in text.split("/"):
        raise ValueError("must be relative to the top of the repository, such as `envs/staging` or `.`")
    return text and posixpath.normpath(text)


def _validate_substrate(text: str) -> str:
    if text != EMBEDDED and not _SUBSTRATE.fullmatch(text):
        raise ValueError("must be `embedded` or `dns:///HOST:PORT`")
    return text


def _validate_store(text: str) -> str:
    if text and not _STORE.fullmatch(text):
        raise ValueError("must be `sqlite:///PATH` or `postgresql://…`")
    return text


def _validate_base_url(text: str) -> str:
    if text and not re.fullmatch(r"https?://[^\s/@?#]+(?:/[^\s?#]*)?", text):
        raise ValueError("must be an `https://` or `http://` URL without credentials or a query")
    return text


def _parse_duration(value: Any) -> Any:
    match = re.fullmatch(r"(\d{1,6})([smhd])", value) if isinstance(value, str) else None
    return int(match[1]) * {"s": 1, "m": 60, "h": 3_600, "d": 86_400}[match[2]] if match else value


def _split_commas(value: Any) -> Any:
    return [part.strip() for part in value.split(",") if part.strip()] if isinstance(value, str) else value


def _validate_optional_listen(text: str) -> str:
    return _validate_listen(text) if text else text


Duration = Annotated[float, Field(ge=1, le=1e9, allow_inf_nan=False), BeforeValidator(_parse_duration)]
Listen = Annotated[str, AfterValidator(_validate_listen)]
OptionalListen = Annotated[str, AfterValidator(_validate_optional_listen)]
Strings = Annotated[tuple[str, ...], BeforeValidator(_split_commas)]
CertificateFields = Annotated[tuple[Literal["uri", "common-name"], ...], BeforeValidator(_split_commas)]
Namespaces = Annotated[tuple[str, ...], AfterValidator(_validate_namespaces), BeforeValidator(_split_commas)]


def _setting(default: Any, metavar: str, description: str) -> Any:
    return Field(default, description=description, json_schema_extra={"metavar": metavar})


class Settings(BaseModel):
    """Configuration of a kagent-apply server.

    Each field is also a flag, a configuration file key and an environment variable. For example, `tls_cert`
    is `--tls-cert`, `tls-cert` and `KAGENT_APPLY_TLS_CERT`. Durations are in seconds.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    # Repository
    repo: str = _setting(
        ".", "PATH|URL", "Git repository with the rendered revisions, or one of its project directories."
    )
    ref: str = _setting("HEAD", "REF", "Branch, tag or commit to serve.")
    root: Annotated[str, AfterValidator(_validate_root)] = _setting(
        "", "PATH", "Serve only the project in this directory of the repository. Default: all projects."
    )
    poll: Seconds = _setting(
        30.0, "SECONDS", "How often to check for new commits. A cluster is polled at least every 10 s."
    )

    # Listener
    listen: Listen = _setting(DEFAULT_LISTEN, "HOST:PORT", "Address of the gRPC API.")
    http_listen: Listen = _setting(
        "127.0.0.1:0", "HOST:PORT", "Address for A2A over JSON-RPC and REST. Port 0 picks a free port."
    )
    advertise_grpc: OptionalListen = _setting(
        "", "HOST:PORT", "gRPC address to put on agent cards. Defaults to --listen."
    )
    advertise_http: Annotated[str, AfterValidator(_validate_base_url)] = _setting(
        "", "URL", "Base URL to put on agent cards. Defaults to that of --http-listen."
    )
    tools_listen: Listen = _setting(
        "127.0.0.1:0", "HOST:PORT", "Address at which actors call their Dedicated sub-agents."
    )
    tools_plaintext: bool = _setting(
        False, "", "Serve --tools-listen without TLS, even if --tls-cert is set."
    )
    tls_cert: Path | None = _setting(None, "FILE", "Server certificate chain. Reloaded when it changes.")
    tls_key: Path | None = _setting(None, "FILE", "Private key for --tls-cert.")
    tls_client_ca: Path | None = _setting(
        None, "FILE", "CA bundle for verifying client certificates. Makes mutual TLS mandatory."
    )

    # Storage
    state: Path | None = _setting(
        None, "DIRECTORY", "State directory. Defaults to one under XDG_STATE_HOME or ~/.local/state."
    )
    store: Annotated[str, AfterValidator(_validate_store)] = _setting(
        "", "URL", "Instance database: sqlite:///PATH or postgresql://…. Defaults to SQLite in --state."
    )

    # Actors
    substrate: Annotated[str, AfterValidator(_validate_substrate)] = _setting(
        EMBEDDED, "embedded|dns:///HOST:PORT", "Address of Substrate, or `embedded` for the local backend."
    )
    target: Literal["ate.dev/v1alpha1", "ateapi/v1"] = _setting(
        "ateapi/v1", "TARGET", "API version of the external Substrate: ate.dev/v1alpha1 or ateapi/v1."
    )
    substrate_ca: Path | None = _setting(
        None, "FILE", "CA bundle for verifying Substrate. Defaults to the system trust store."
    )
    substrate_cert: Path | None = _setting(
        None, "FILE", "Client certificate for Substrate and its router. Reloaded when it changes."
    )
    substrate_key: Path | None = _setting(
        None, "FILE", "Private key for --substrate-cert, if it is in a separate file."
    )
    substrate_token: Path | None = _setting(
        None, "FILE", "Bearer token for Substrate, such as a ServiceAccount token. Reloaded when it changes."
    )
    substrate_plaintext: bool = _setting(False, "", "Connect to Substrate without TLS.")
    substrate_router: OptionalListen = _setting(
        "",
        "HOST:PORT",
        "Substrate router that forwards messages to actors. The --substrate-* TLS options apply.",
    )
    substrate_timeout: Annotated[float, Field(ge=1, le=600, allow_inf_nan=False)] = _setting(
        120.0, "SECONDS", "How long starting or suspending one actor may take."
    )
    secrets: Path | None = _setting(
        None, "FILE", "Kubernetes Secret manifests with the agents' credentials. Local backend only."
    )
    model: str = _setting("", "NAME", "Use this model for every agent. Local backend only.")
    base_url: Annotated[str, AfterValidator(_validate_base_url)] = _setting(
        "", "URL", "Use this OpenAI-compatible endpoint for every agent. Local backend only."
    )
    commands: Path | None = _setting(
        None, "FILE", "YAML file that maps images to local commands. Local backend only."
    )
    echo: bool = _setting(False, "", "Replace every agent with one that echoes messages. Local backend only.")
    on_new_revision: Literal["keep", "update"] = _setting(
        "keep", "keep|update", "`update` moves an instance to the current revision before its next turn."
    )
    delete_idle_after: Duration | None = _setting(
        None, "DURATION", "Delete instances that have not been used for this long, such as `12h` or `30d`."
    )
    idle_timeout: Annotated[float, Field(ge=0, le=86_400, allow_inf_nan=False)] = _setting(
        900.0, "SECONDS", "Suspend an actor after this long without a task; 0 disables. A message wakes it."
    )

    # Controller
    cluster: bool = _setting(
        False, "", "Serve the PreparedRevisions in the cluster. --repo then only supplies vendored skills."
    )
    kubeconfig: Path | None = _setting(
        None, "FILE", "Kubeconfig file. Defaults to the Pod's service account, then KUBECONFIG."
    )
    kube_context: str = _setting("", "NAME", "Kubeconfig context. Defaults to the current context.")
    cluster_writes: Literal["all", "status", "nothing"] = _setting(
        "all", "all|status|nothing", "What the controller may change. `all` includes garbage collection."
    )
    namespaces: Namespaces = _setting((), "NAMESPACE,…", "Namespaces to serve. Default: all namespaces.")
    exclusive_namespaces: Namespaces = _setting(
        (), "NAMESPACE,…", "Namespaces that no other service uses. Used for garbage collection."
    )
    cluster_grace: Seconds = _setting(
        600.0, "SECONDS", "How long an ActorTemplate must be unused before it is deleted."
    )

    # Access control
    tokens: Path | None = _setting(None, "FILE", "TokenList file. Enables static bearer tokens.")
    oidc_issuer: str = _setting("", "URL", "Issuer URL. Enables OIDC authentication.")
    oidc_audiences: Strings = _setting((), "NAME,…", "Accepted values of an OIDC token's `aud` claim.")
    oidc_groups_claim: str = _setting("", "CLAIM", "OIDC claim that lists the caller's groups.")
    oidc_prefix: str = _setting("", "TEXT", "Prefix to add to OIDC subjects and groups.")
    oidc_jwks: Path | None = _setting(
        None, "FILE", "JWKS file with the issuer's keys. By default, keys are fetched by OIDC discovery."
    )
    oidc_ca: Path | None = _setting(None, "FILE", "CA bundle for verifying the OIDC issuer's server.")
    client_cert_identity: CertificateFields = _setting(
        (), "uri|common-name,…", "Client certificate fields that identify the caller, in priority order."
    )
    policy: Path | None = _setting(
        None, "FILE", "AccessPolicy file. By default, callers can manage their own instances anywhere."
    )
    audit: Path | None = _setting(None, "FILE", "Append a JSON audit record to this file for each request.")

    # Limits
    rate_limit: Annotated[float, Field(gt=0, allow_inf_nan=False)] | None = _setting(
        None, "NUMBER", "Maximum requests per second per caller. The burst size is ten times this value."
    )
    max_rpcs_per_caller: Count | None = _setting(None, "NUMBER", "Maximum concurrent requests per caller.")
    max_checkpoints: Count = _setting(100, "NUMBER", "Maximum checkpoints per instance.")
    max_concurrent_rpcs: Count = _setting(1_000, "NUMBER", "Maximum concurrent requests in total.")
    max_streams: Count = _setting(
        4_000, "NUMBER", "Maximum requests that follow a task. Not counted in --max-concurrent-rpcs."
    )
    max_waiting_operations: Count = _setting(
        64, "NUMBER", "Maximum create, suspend, resume and delete requests handled at once. Others queue."
    )
    max_rpc_timeout: Seconds = _setting(
        300.0, "SECONDS", "Maximum and default request timeout. Waiting for an agent's reply is exempt."
    )
    max_request_bytes: Annotated[int, Field(ge=1_024, le=64 << 20)] = _setting(
        1 << 20, "BYTES", "Maximum size of a request message."
    )

    # Monitoring and shutdown
    metrics_listen: OptionalListen = _setting(
        "", "HOST:PORT", "Serve /metrics, /livez and /readyz over HTTP at this address."
    )
    log_format: Literal["auto", "json", "text"] = _setting(
        "auto", "auto|json|text", "Log format. `auto` uses text on a terminal and JSON otherwise."
    )
    log_level: Literal["debug", "info", "warning", "error"] = _setting(
        "info", "LEVEL", "Minimum log level: debug, info, warning or error."
    )
    drain: Annotated[float, Field(ge=0, le=3_600, allow_inf_nan=False)] = _setting(
        25.0, "SECONDS", "How long to wait for running requests at shutdown."
    )

    @property
    def project_root(self) -> str | None:
        """The selected project's directory, which is empty for the top level, or None for all projects."""
        return {"": None, ".": ""}.get(self.root, self.root)

    @property
    def poll_seconds(self) -> float:
        """The interval between polls of the Git ref or the cluster."""
        return min(self.poll, 10.0) if self.cluster else self.poll

    @property
    def embedded(self) -> bool:
        """Whether actors run on the local backend."""
        return self.substrate == EMBEDDED

    @property
    def authenticated(self) -> bool:
        """Whether an authentication method is configured."""
        return bool(self.tokens or self.oidc_issuer or self.client_cert_identity)


def state_home(environment: Mapping[str, str], home: Path) -> Path:
    """Return the parent of all default state directories."""
    base = environment.get("XDG_STATE_HOME", "")
    return (Path(base) if base.startswith("/") else home / ".local" / "state") / "kagent-apply"


def state_directory(settings: Settings, environment: Mapping[str, str], home: Path, cwd: Path) -> Path:
    """Return the directory in which the server keeps its state.

    By default, each repository and ref gets a directory under `XDG_STATE_HOME` or `~/.local/state`.
    Starting the server from a subdirectory of the repository gives the same result.
    """
    if settings.state is not None:
        return cwd / settings.state
    repository = (
        settings.repo
        if "://" in settings.repo or is_ssh_address(settings.repo)
        else str(_find_repository_root((cwd / settings.repo).resolve()))
    )
    identity = "\0".join(filter(None, (repository, settings.ref, settings.root)))
    digest = hashlib.sha256(identity.encode(errors="surrogateescape")).hexdigest()[:12]
    name = re.sub(r"[^A-Za-z0-9._-]+", "-", Path(repository).name).strip(".-")[:40] or "repository"
    return state_home(environment, home) / f"{name}-{digest}"


def select_project(settings: Settings) -> Settings:
    """Return `settings` with `root` set, if `repo` names a project below the top of a local repository.

    The default, `.`, selects the whole repository from any of its directories.
    """
    path = Path(settings.repo)
    if settings.root or settings.repo == "." or not os.path.isfile(path / CONFIG_FILE):  # noqa: PTH113
        return settings
    directory = path.resolve()
    root = "/".join(directory.relative_to(_find_repository_root(directory)).parts)
    return settings.model_copy(update={"root": root})


def _find_repository_root(directory: Path) -> Path:
    """Return the root of the enclosing Git repository, or `directory` if there is none."""
    for candidate in (directory, *directory.parents):
        is_bare = (candidate / "HEAD").is_file() and (candidate / "objects").is_dir()
        if is_bare or (candidate / ".git").exists():
            return candidate
    return directory


def store_url(settings: Settings, directory: Path) -> str:
    """Return the configured store URL, or that of a SQLite file in the state directory."""
    return settings.store or f"sqlite:///{directory / 'store.sqlite'}"
