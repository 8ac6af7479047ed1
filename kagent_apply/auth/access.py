"""Build the authenticator, policy, limiter and audit log from configuration."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Protocol

from kagent_apply.auth.audit import AuditLog, AuditSink, NullAuditSink, open_audit_file
from kagent_apply.auth.authn import (
    AuthenticatorChain,
    AuthMethod,
    CertificateAuth,
    CertificateField,
    LoopbackAuth,
    StaticTokenAuth,
    parse_tokens,
)
from kagent_apply.auth.files import WatchedFile
from kagent_apply.auth.limits import LimitSettings, RequestLimiter
from kagent_apply.auth.model import AccessConfigError, Authenticator, Authorizer, Clock, Warn
from kagent_apply.auth.oidc import Issuer, open_issuer, validate_issuers
from kagent_apply.auth.policy import PolicyFile, default_policy, parse_policy


@dataclass(frozen=True, slots=True)
class AccessSettings:
    """Access control configuration. An empty value disables the corresponding feature.

    Authentication tries static tokens, then OIDC issuers, then certificates. If none is configured, only
    loopback callers are accepted.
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
        """Whether an authentication method is configured."""
        return bool(self.token_file or self.issuers or self.certificates)


class _Reloadable(Protocol):
    @property
    def problem(self) -> str: ...
    def reload(self) -> None: ...


@dataclass(frozen=True, slots=True)
class AccessControl:
    """The authentication, access policy, request limits and audit log that apply to each request."""

    authenticator: Authenticator
    authorizer: Authorizer
    limits: RequestLimiter
    audit: AuditSink
    _sources: tuple[_Reloadable, ...] = ()
    _log: AuditLog | None = None

    def reload(self) -> None:
        """Reload the configuration files and OIDC keys, and reopen the audit log.

        This takes locks, so do not call it directly from a signal handler.
        """
        for source in self._sources:
            source.reload()
        if self._log:
            self._log.reopen()

    def problems(self) -> list[str]:
        """Return an error message for each token file, policy file or OIDC key set that failed to reload."""
        return [source.problem for source in self._sources if source.problem]

    def close(self) -> None:
        """Close the audit log."""
        if self._log:
            self._log.close()


def open_access_control(settings: AccessSettings, warn: Warn, clock: Clock = time.monotonic) -> AccessControl:
    """Load the token and policy files, open the audit log, and start fetching OIDC keys in the background.

    Raises:
        AccessConfigError: A file or an issuer setting is invalid. An unreachable issuer is not an error.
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
        method, source = open_issuer(issuer, warn, clock)
        sources.append(source)
        yield method
    if settings.certificates:
        yield CertificateAuth(settings.certificates, settings.certificate_prefix)
    if not settings.authenticated:
        yield LoopbackAuth()
