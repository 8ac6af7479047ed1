"""What the settings make of those who call."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from kagent_apply.auth.access import AccessControl
from kagent_apply.auth.model import Credentials, UnauthenticatedError
from kagent_apply.server.components import open_access
from kagent_apply.settings.loader import load_settings
from tests.apply.auth.jwt_making import AUDIENCE, ISSUER, current, jwk, key_set, signed


@pytest.fixture
def access(tmp_path: Path) -> AccessControl:
    """Configure OIDC with a JWKS file, so that no network is needed."""
    (tmp_path / "keys.json").write_bytes(key_set(jwk("RS256")))
    flags = {"oidc_issuer": ISSUER, "oidc_audiences": AUDIENCE, "oidc_jwks": str(tmp_path / "keys.json")}
    return open_access(load_settings(flags, {}, None)[0], pytest.fail)


def test_oidc_settings_enable_authentication(access: AccessControl) -> None:
    caller = access.authenticator.authenticate(Credentials(signed(current(ISSUER))))
    assert (caller.subject, caller.method) == ("alice", "oidc")


@pytest.mark.parametrize(
    ("token", "told"),
    [
        (signed(current(ISSUER, exp=time.time() - 60)), "the bearer token has expired"),
        (signed(current(ISSUER), number=1), "the bearer token is not valid"),
    ],
)
def test_oidc_rejects_expired_or_forged_token(access: AccessControl, token: str, told: str) -> None:
    with pytest.raises(UnauthenticatedError) as caught:
        access.authenticator.authenticate(Credentials(token))
    assert caught.value.message == told
