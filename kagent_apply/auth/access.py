"""All that stands between a call and the service, out of what the operator configured."""

from __future__ import annotations

import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from kagent_apply.auth.audit import AuditLog, NullAuditSink, open_audit_file
from kagent_apply.auth.authn import (
    AuthenticatorChain,
    CertificateAuth,
    CertificateField,
    LoopbackAuth,
    StaticTokenAuth,
    parse_tokens,
)
from kagent_apply.auth.files import WatchedFile
from kagent_apply.auth.limits import LimitSettings, RequestLimiter
from kagent_apply.auth.model import AccessConfigError
from kagent_apply.auth.oidc import Issuer, validate_issuers
from kagent_apply.auth.policy import PolicyFile, default_policy, parse_policy

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_apply.auth.audit import AuditSink
    from kagent_apply.auth.authn import AuthMethod
    from kagent_apply.auth.model import Authenticator, Authorizer, Clock, Warn


@dataclass(frozen=True, slots=True)
class AccessSettings:
    """Who is taken, in this order: tokens of a file, issuers, certificates; what they may do, and how much.

    With none of the three, callers of this machine are. `certificates` is empty where none are asked for.
    Paths are empty where there is no such file.
    """

    token_file: str = ""
    issuers: tuple[Issuer, ...] = ()
    certificates: tuple[CertificateField, ...] = ()
    certificate_prefix: str = ""
    policy_file: str = ""
    limits: LimitSettings = field(default_factory=LimitSettings)
    audit_file: str = ""

    @property
    def authenticated(self) -> bool:
        """Whether callers have to prove who they are."""
        return bool(self.token_file or self.issuers or self.certificates)


class _Reloadable(Protocol):
    @property
    def problem(self) -> str: ...
    def reload(self) -> None: ...


@dataclass(frozen=True, slots=True)
class AccessControl:
    """What the service asks for each call."""

    authenticator: Authenticator
    authorizer: Authorizer
    limits: RequestLimiter
    audit: AuditSink
    _sources: tuple[_Reloadable, ...] = ()
    _log: AuditLog | None = None

    def reload(self) -> None:
        """Read every file again, ask for keys again, and open the audit log again: what SIGHUP means.

        Not to be called by the handler of the signal itself, which may interrupt what it would wait for.
        """
        for source in self._sources:
            source.reload()
        if self._log:
            self._log.reopen()

    def problems(self) -> list[str]:
        """Why files and keys as they are now do not count, and earlier ones do."""
        return [source.problem for source in self._sources if source.problem]

    def close(self) -> None:
        """Let go of the audit log; nothing may be asked afterwards."""
        if self._log:
            self._log.close()


def open_access_control(settings: AccessSettings, warn: Warn, clock: Clock = time.monotonic) -> AccessControl:
    """Everything ready to be asked; raises AccessError.

    Issuers that cannot be reached are no reason not to start.
    """
    if problems := validate_issuers(settings.issuers):
        raise AccessConfigError("\n".join(str(problem) for problem in problems))
    sources: list[_Reloadable] = []
    methods = tuple(_open_methods(settings, warn, clock, sources))
    authorizer: Authorizer = default_policy()
    if settings.policy_file:
        policy = WatchedFile(settings.policy_file, parse_policy, warn, clock, private=False)
        sources.append(policy)
        authorizer = PolicyFile(policy)
    log = AuditLog(lambda: open_audit_file(settings.audit_file), warn) if settings.audit_file else None
    limits = RequestLimiter(settings.limits, clock)
    return AccessControl(
        AuthenticatorChain(methods), authorizer, limits, log or NullAuditSink(), tuple(sources), log
    )


def _open_methods(
    settings: AccessSettings, warn: Warn, clock: Clock, sources: list[_Reloadable]
) -> Iterator[AuthMethod]:
    if settings.token_file:
        tokens = WatchedFile(settings.token_file, parse_tokens, warn, clock, private=True)
        sources.append(tokens)
        yield StaticTokenAuth(tokens)
    for issuer in settings.issuers:
        # What verifies tokens takes a tenth of a second to load, which a server without any does not need.
        from kagent_apply.auth.oidc import open_issuer

        method, source = open_issuer(issuer, warn, clock)
        sources.append(source)
        yield method
    if settings.certificates:
        yield CertificateAuth(settings.certificates, settings.certificate_prefix)
    if not settings.authenticated:
        yield LoopbackAuth()
