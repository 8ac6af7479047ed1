"""Every setting of the server, with its kind, its default and its line of help.

Where a server keeps its state when nobody says where.
"""

from __future__ import annotations

import hashlib
import re
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field

if TYPE_CHECKING:
    from collections.abc import Mapping


DEFAULT_LISTEN: Final = "127.0.0.1:8084"
"""kagent's own port, on this machine alone."""

EMBEDDED: Final = "embedded"
"""The Substrate that is a part of this process."""

_LISTEN: Final = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+):(?P<port>[0-9]{1,5})")
_SUBSTRATE: Final = re.compile(r"dns:///(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+):[0-9]{1,5}")
_LABEL: Final = "[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_STORE: Final = re.compile(r"(?:sqlite:///|postgresql://).+", re.DOTALL)
_MAX_PORT: Final = 65_535
Seconds = Annotated[float, Field(gt=0, le=86_400, allow_inf_nan=False)]
Count = Annotated[int, Field(ge=1, le=1_000_000)]
_NAMESPACE: Final = re.compile(_LABEL)
_LEASE: Final = re.compile(rf"{_LABEL}/[a-z0-9](?:[a-z0-9.-]{{0,251}}[a-z0-9])?")


def _validate_listen(text: str) -> str:
    match = _LISTEN.fullmatch(text)
    if match is None or int(match["port"]) > _MAX_PORT:
        raise ValueError(f"is not `HOST:PORT`, such as `{DEFAULT_LISTEN}`")
    return text


def _validate_namespaces(names: tuple[str, ...]) -> tuple[str, ...]:
    if not all(_NAMESPACE.fullmatch(name) for name in names):
        raise ValueError("has what is no name of a namespace")
    return names


def _validate_lease(text: str) -> str:
    if text and not _LEASE.fullmatch(text):
        raise ValueError("is not `NAMESPACE/NAME`")
    return text


def _validate_substrate(text: str) -> str:
    if text != EMBEDDED and not _SUBSTRATE.fullmatch(text):
        raise ValueError("is neither `embedded` nor `dns:///HOST:PORT`")
    return text


def _validate_store(text: str) -> str:
    if text and not _STORE.fullmatch(text):  # which may hold a password, so that no message shows it
        raise ValueError("is neither `sqlite:///PATH` nor `postgresql://…`")
    return text


def _split_commas(value: Any) -> Any:
    return [part.strip() for part in value.split(",") if part.strip()] if isinstance(value, str) else value


def _validate_optional_listen(text: str) -> str:
    return _validate_listen(text) if text else text


Listen = Annotated[str, AfterValidator(_validate_listen)]
OptionalListen = Annotated[str, AfterValidator(_validate_optional_listen)]
Strings = Annotated[tuple[str, ...], BeforeValidator(_split_commas)]
CertificateFields = Annotated[tuple[Literal["uri", "common-name"], ...], BeforeValidator(_split_commas)]
Namespaces = Annotated[tuple[str, ...], AfterValidator(_validate_namespaces), BeforeValidator(_split_commas)]


def _setting(default: Any, metavar: str, description: str) -> Any:
    return Field(default, description=description, json_schema_extra={"metavar": metavar})


class Settings(BaseModel):
    """What a server is told; the names are those of the flags, of the file and of the environment."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    repo: str = _setting(".", "PATH|URL", "the Git repository with the rendered revisions")
    ref: str = _setting("HEAD", "REF", "the branch, tag or commit that is served")
    poll: Seconds = _setting(30.0, "SECONDS", "how often the ref is read again")
    listen: Listen = _setting(DEFAULT_LISTEN, "HOST:PORT", "where calls are taken")
    tls_cert: Path | None = _setting(
        None, "FILE", "the server's certificate chain, read again when it changes"
    )
    tls_key: Path | None = _setting(None, "FILE", "the key of that certificate")
    tls_client_ca: Path | None = _setting(
        None, "FILE", "who vouches for clients: each has to show a certificate"
    )
    state: Path | None = _setting(None, "FOLDER", "where state is kept; default: in the user's state folder")
    store: Annotated[str, AfterValidator(_validate_store)] = _setting(
        "", "URL", "where instances are kept: sqlite:///PATH or postgresql://…; default: a file in --state"
    )
    substrate: Annotated[str, AfterValidator(_validate_substrate)] = _setting(
        EMBEDDED, "embedded|dns:///HOST:PORT", "what runs actors: this process, or a Substrate"
    )
    target: Literal["ate.dev/v1alpha1", "ateapi/v0.4", "ateapi/v0.4.0-alpha1"] = _setting(
        "ateapi/v0.4", "TARGET", "the generation of a Substrate that is not embedded"
    )
    substrate_ca: Path | None = _setting(
        None, "FILE", "who vouches for Substrate, in place of the system's CAs"
    )
    substrate_cert: Path | None = _setting(None, "FILE", "the certificate that Substrate is shown")
    substrate_key: Path | None = _setting(
        None, "FILE", "the key of that certificate, unless it is in the same file"
    )
    substrate_plaintext: bool = _setting(False, "", "speak to Substrate without TLS")
    commands: Path | None = _setting(None, "FILE", "which command stands in for which image, embedded")
    echo: bool = _setting(False, "", "run no commands: every agent repeats what it is told, embedded")
    cluster: bool = _setting(
        False, "", "look at a Kubernetes cluster, wait for ActorTemplates there, write status and tidy up"
    )
    kubeconfig: Path | None = _setting(
        None, "FILE", "how the cluster is reached; default: in a Pod its service account, else KUBECONFIG"
    )
    kube_context: str = _setting("", "NAME", "the context of the kubeconfig; default: the current one")
    cluster_writes: Literal["all", "status", "nothing"] = _setting(
        "all", "all|status|nothing", "what is written there: status and deletions, status alone, or nothing"
    )
    all_namespaces: bool = _setting(False, "", "watch all namespaces at once, not those of the pairs alone")
    exclusive_namespaces: Namespaces = _setting(
        (), "NAMESPACE,…", "the namespaces in which no other repository has agents"
    )
    cluster_grace: Seconds = _setting(
        600.0, "SECONDS", "how long nothing may need an ActorTemplate before it is deleted"
    )
    cluster_lease: Annotated[str, AfterValidator(_validate_lease)] = _setting(
        "",
        "NAMESPACE/NAME",
        "the Lease whose holder writes; default: `kagent-apply` in the namespace of the Pod, else none",
    )
    tokens: Path | None = _setting(None, "FILE", "the bearer tokens that are taken, and whose they are")
    oidc_issuer: str = _setting("", "URL", "whose OIDC tokens are taken")
    oidc_audiences: Strings = _setting((), "NAME,…", "for whom an OIDC token has to be")
    oidc_groups_claim: str = _setting("", "CLAIM", "where an OIDC token names groups")
    oidc_prefix: str = _setting("", "TEXT", "what goes before every subject and group of an OIDC token")
    oidc_jwks: Path | None = _setting(
        None, "FILE", "the issuer's keys; default: fetched from where the issuer says that they are"
    )
    oidc_ca: Path | None = _setting(None, "FILE", "who vouches for the issuer's server")
    client_cert_identity: CertificateFields = _setting(
        (), "uri|common-name,…", "what of a client's certificate names the caller"
    )
    policy: Path | None = _setting(
        None, "FILE", "who may do what; default: everybody with their own instances"
    )
    audit: Path | None = _setting(None, "FILE", "a line for each call")
    rate_limit: Annotated[float, Field(gt=0, allow_inf_nan=False)] | None = _setting(
        None, "NUMBER", "calls a second of one caller, beyond a burst of ten seconds"
    )
    max_rpcs_per_caller: Count | None = _setting(None, "NUMBER", "calls of one caller at once")
    max_concurrent_rpcs: Count = _setting(1_000, "NUMBER", "calls of all callers at once")
    max_waiting_operations: Count = _setting(64, "NUMBER", "calls at once that wait for actors")
    max_rpc_timeout: Seconds = _setting(
        300.0, "SECONDS", "the longest deadline of a call, and that of one without"
    )
    max_request_bytes: Annotated[int, Field(ge=1_024, le=64 << 20)] = _setting(
        1 << 20, "BYTES", "the largest request that is read"
    )
    metrics_listen: OptionalListen = _setting(
        "", "HOST:PORT", "where /metrics, /livez and /readyz answer over HTTP; default: nowhere"
    )
    log_format: Literal["auto", "json", "text"] = _setting(
        "auto", "auto|json|text", "how log lines are written; auto is text on a terminal, else JSON"
    )
    log_level: Literal["debug", "info", "warning", "error"] = _setting(
        "info", "LEVEL", "the least that is logged: debug, info, warning or error"
    )
    drain: Annotated[float, Field(ge=0, le=3_600, allow_inf_nan=False)] = _setting(
        25.0, "SECONDS", "how long calls get to end when the server is told to"
    )

    @property
    def embedded(self) -> bool:
        """Whether actors run here."""
        return self.substrate == EMBEDDED

    @property
    def authenticated(self) -> bool:
        """Whether callers have to prove who they are."""
        return bool(self.tokens or self.oidc_issuer or self.client_cert_identity)


def state_directory(settings: Settings, environment: Mapping[str, str], home: Path, cwd: Path) -> Path:
    """A folder of the user's for each repository and ref, never inside of the repository.

    It is below `XDG_STATE_HOME`, or `~/.local/state` (XDG Base Directory 0.8); the same for every working
    directory from which one repository is served, and for every folder of it.
    """
    if settings.state is not None:
        return cwd / settings.state
    base = environment.get("XDG_STATE_HOME", "")
    state_home = Path(base) if base.startswith("/") else home / ".local" / "state"
    repository = (
        settings.repo
        if "://" in settings.repo
        else str(_find_repository_root((cwd / settings.repo).resolve()))
    )
    digest = hashlib.sha256(f"{repository}\0{settings.ref}".encode(errors="surrogateescape")).hexdigest()[:12]
    name = re.sub(r"[^A-Za-z0-9._-]+", "-", Path(repository).name).strip(".-")[:40] or "repository"
    return state_home / "kagent-apply" / f"{name}-{digest}"


def _find_repository_root(directory: Path) -> Path:
    """The top of the repository that a folder is in, as Git finds it; where there is none, the folder."""
    for candidate in (directory, *directory.parents):
        is_bare = (candidate / "HEAD").is_file() and (candidate / "objects").is_dir()
        if is_bare or (candidate / ".git").exists():
            return candidate
    return directory


def store_url(settings: Settings, directory: Path) -> str:
    """The store that was asked for, or an SQLite file in the folder of the state."""
    return settings.store or f"sqlite:///{directory / 'store.sqlite'}"
