"""Test building access control from settings."""

from __future__ import annotations

import hashlib
from pathlib import Path

import pytest

from kagent_apply.auth.access import AccessSettings, open_access_control
from kagent_apply.auth.authn import CertificateField
from kagent_apply.auth.limits import LimitExceededError, LimitSettings
from kagent_apply.auth.model import AccessConfigError, Caller, Credentials, Issuer, UnauthenticatedError, Verb
from tests.apply.auth.helpers import FakeClock, WarningLog, replace_file
from tests.apply.auth.jwts import AUDIENCE, ISSUER, current_claims, jwk, key_set, sign_token

HERE = "unix:"
TOKEN = "0123456789abcdef0123456789abcdef"
HEAD = "apiVersion: apply.kagent.dev/v1alpha1\n"
RULES = "{rules: [{subjects: [ci], namespaces: [a], verbs: [get]}]}"


def _tokens(path: Path, subject: str) -> Path:
    digest = hashlib.sha256(TOKEN.encode()).hexdigest()
    entry = f"{{tokens: [{{subject: {subject}, sha256: {digest}}}]}}"
    return replace_file(path, f"{HEAD}kind: TokenList\nspec: {entry}\n")


def _policy(path: Path, spec: str) -> Path:
    return replace_file(path, f"{HEAD}kind: AccessPolicy\nspec: {spec}\n")


def test_default_lets_local_caller_manage_own_instances() -> None:
    access = open_access_control(AccessSettings(), WarningLog())
    caller = access.authenticator.authenticate(Credentials(peer=HERE))
    assert caller == Caller("local", (), "local")
    assert access.authorizer.allows(caller, Verb.DELETE, "anywhere")
    assert not access.authorizer.allows(caller, Verb.ALL_CREATORS, "anywhere")
    assert not AccessSettings().authenticated


@pytest.mark.parametrize(
    "settings",
    [
        AccessSettings(token_file="tokens"),
        AccessSettings(issuer=Issuer(ISSUER, (AUDIENCE,))),
        AccessSettings(certificates=(CertificateField.URI,)),
    ],
)
def test_each_method_enables_authentication(settings: AccessSettings) -> None:
    assert settings.authenticated


def test_static_tokens_and_oidc_can_be_combined(tmp_path: Path) -> None:
    keys = replace_file(tmp_path / "jwks", key_set(jwk("RS256")).decode())
    issuer = Issuer(ISSUER, (AUDIENCE,), jwks_file=str(keys))
    settings = AccessSettings(token_file=str(_tokens(tmp_path / "tokens", "ci")), issuer=issuer)
    authenticate = open_access_control(settings, WarningLog()).authenticator.authenticate
    assert authenticate(Credentials(TOKEN)).subject == "ci"
    assert authenticate(Credentials(sign_token(current_claims(ISSUER)))).subject == "alice"
    for bad in (Credentials("guess", None, HERE), Credentials(None, None, HERE)):
        with pytest.raises(UnauthenticatedError, match=r"not valid|is required") as caught:
            authenticate(bad)
        assert "token list or a bearer token from a trusted OIDC issuer" in str(caught.value.hint)


def test_reload_applies_valid_files_and_reports_invalid_ones(tmp_path: Path) -> None:
    settings = AccessSettings(
        token_file=str(_tokens(tmp_path / "tokens", "ci")),
        policy_file=str(_policy(tmp_path / "policy", RULES)),
        audit_file=str(tmp_path / "audit"),
    )
    warnings = WarningLog()
    access = open_access_control(settings, warnings, FakeClock())
    assert access.authorizer.allows(Caller("ci"), Verb.GET, "a")
    assert not access.authorizer.allows(Caller("ci"), Verb.GET, "b")
    _tokens(tmp_path / "tokens", "cd")
    _policy(tmp_path / "policy", "{rule: []}")
    (tmp_path / "audit").rename(tmp_path / "audit.1")
    access.reload()
    assert access.authenticator.authenticate(Credentials(TOKEN)).subject == "cd"
    assert access.authorizer.allows(Caller("ci"), Verb.GET, "a")
    assert (tmp_path / "audit").exists()
    assert len(warnings.lines) == 1
    access.close()


@pytest.mark.parametrize(
    "settings",
    [
        AccessSettings(token_file="/"),
        AccessSettings(policy_file="/"),
        AccessSettings(audit_file="/"),
        AccessSettings(issuer=Issuer("http://issuer.example", (AUDIENCE,))),
        AccessSettings(issuer=Issuer("http://127.0.0.1@issuer.example", (AUDIENCE,))),
        AccessSettings(issuer=Issuer("https://[::1", (AUDIENCE,))),
        AccessSettings(issuer=Issuer(ISSUER, ())),
        AccessSettings(issuer=Issuer(ISSUER, (AUDIENCE,), prefix=" ")),
        AccessSettings(issuer=Issuer(ISSUER, (AUDIENCE,), jwks_file=__file__)),
        AccessSettings(issuer=Issuer(ISSUER, (AUDIENCE,), ca_file="/")),
        AccessSettings(issuer=Issuer(ISSUER, (AUDIENCE,), jwks_file="/")),
    ],
)
def test_invalid_configuration_is_rejected(settings: AccessSettings) -> None:
    with pytest.raises(AccessConfigError) as caught:
        open_access_control(settings, WarningLog())
    assert caught.value.hint or "; " in caught.value.message


def test_limits_are_applied() -> None:
    access = open_access_control(AccessSettings(limits=LimitSettings(per_caller=1)), WarningLog())
    with access.limits.admit("a"), pytest.raises(LimitExceededError), access.limits.admit("a"):
        pass
