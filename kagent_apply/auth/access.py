"""Build the authenticator, policy, limiter and audit log from configuration."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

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
from kagent_apply.auth.model import Authenticator, Authorizer, Clock, Issuer, Warn
from kagent_apply.auth.policy import PolicyFile, default_policy, parse_policy


@dataclass(frozen=True, slots=True)
class AccessSettings:
    """Access control configuration. An empty value disables the corresponding feature.

    Authentication tries static tokens, then OIDC, then certificates. If none is configured, only
    loopback callers are accepted.
    """

    token_file: str = ""
    issuer: Issuer | None = None
    certificates: tuple[CertificateField, ...] = ()
    certificate_prefix: str = ""
    policy_file: str = ""
    limits: LimitSettings = field(default_factory=LimitSettings)
    audit_file: str = ""

    @property
    def authenticated(self) -> bool:
        """Whether an authentication method is configured."""
        return bool(self.token_file or self.issuer or self.certificates)


@dataclass(frozen=True, slots=True)
class AccessControl:
    """The authentication, access policy, request limits and audit log that apply to each request."""

    authenticator: Authenticator
    authorizer: Authorizer
    limits: RequestLimiter
    audit: AuditSink
    _reloads: tuple[Callable[[], None], ...] = ()
    _log: AuditLog | None = None

    def reload(self) -> None:
        """Reload the configuration files and OIDC keys, and reopen the audit log.

        This takes locks, so do not call it directly from a signal handler.
        """
        for reload in self._reloads:
            reload()
        if self._log:
            self._log.reopen()

    def close(self) -> None:
        """Close the audit log."""
        if self._log:
            self._log.close()


def open_access_control(settings: AccessSettings, warn: Warn, clock: Clock = time.monotonic) -> AccessControl:
    """Load the token and policy files, open the audit log, and start fetching OIDC keys in the background.

    Raises:
        AccessConfigError: A file or an issuer setting is invalid. An unreachable issuer is not an error.
    """
    reloads: list[Callable[[], None]] = []
    methods = tuple(_open_methods(settings, warn, clock, reloads))
    authorizer: Authorizer = default_policy()
    if settings.policy_file:
        policy = WatchedFile(settings.policy_file, parse_policy, warn, clock, private=False)
        reloads.append(policy.reload)
        authorizer = PolicyFile(policy)
    log = AuditLog(lambda: open_audit_file(settings.audit_file), warn) if settings.audit_file else None
    limits = RequestLimiter(settings.limits, clock)
    return AccessControl(
        AuthenticatorChain(methods), authorizer, limits, log or NullAuditSink(), tuple(reloads), log
    )


def _open_methods(
    settings: AccessSettings, warn: Warn, clock: Clock, reloads: list[Callable[[], None]]
) -> Iterator[AuthMethod]:
    if settings.token_file:
        tokens = WatchedFile(settings.token_file, parse_tokens, warn, clock, private=True)
        reloads.append(tokens.reload)
        yield StaticTokenAuth(tokens)
    if settings.issuer:
        from kagent_apply.auth.oidc import open_issuer  # PyJWT takes 0.1 seconds to import.

        method = open_issuer(settings.issuer, warn, clock)
        reloads.append(method.reload)
        yield method
    if settings.certificates:
        yield CertificateAuth(settings.certificates, settings.certificate_prefix)
    if not settings.authenticated:
        yield LoopbackAuth()
