"""Test how the server sets up access control and readiness checks."""

from __future__ import annotations

import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.model.errors import DriverDeniedError, DriverUnavailableError
from kagent_apply.server.auth.access import AccessControl, open_access_control
from kagent_apply.server.auth.model import Credentials, UnauthenticatedError
from kagent_apply.server.components import readiness_checks
from kagent_apply.server.settings import load_settings
from kagent_apply.store.interface import StoreError
from tests.apply.server.auth.jwts import AUDIENCE, ISSUER, current_claims, jwk, key_set, sign_token

SUMMARY = "`GetActorTemplate` ended with `UNAVAILABLE`"


@pytest.fixture
def access(tmp_path: Path) -> AccessControl:
    """Configure OIDC with a JWKS file, so that no network is needed."""
    (tmp_path / "keys.json").write_bytes(key_set(jwk("RS256")))
    flags = {"oidc_issuer": ISSUER, "oidc_audiences": AUDIENCE, "oidc_jwks": str(tmp_path / "keys.json")}
    return open_access_control(load_settings(flags, {}, None)[0], pytest.fail)


def test_oidc_settings_enable_authentication(access: AccessControl) -> None:
    caller = access.authenticator.authenticate(Credentials(sign_token(current_claims(ISSUER))))
    assert (caller.subject, caller.method) == ("alice", "oidc")


@pytest.mark.parametrize(
    ("token", "expected"),
    [
        (sign_token(current_claims(ISSUER, exp=time.time() - 60)), "the bearer token has expired"),
        (sign_token(current_claims(ISSUER), number=1), "the bearer token is not valid"),
    ],
)
def test_oidc_rejects_expired_or_forged_token(access: AccessControl, token: str, expected: str) -> None:
    with pytest.raises(UnauthenticatedError) as caught:
        access.authenticator.authenticate(Credentials(token))
    assert caught.value.message == expected


@dataclass
class Pingable:
    """A store or driver whose `ping` raises `error`, if set."""

    error: Exception | None = None

    def ping(self, _timeout: float = 0) -> None:
        if self.error:
            raise self.error


class Healthy:
    """Stands in for both a healthy index and healthy operations."""

    draining = False
    is_loaded = True

    def problem(self) -> str:
        return ""


DETAIL = "10.0.0.1:443 does not answer"


@pytest.mark.parametrize(
    ("store", "substrate", "missing", "problems"),
    [
        (None, None, {}, {}),
        (StoreError("the store does not answer"), None, {"database": "the store does not answer"}, {}),
        (None, DriverUnavailableError(SUMMARY, "", DETAIL), {}, {"substrate": SUMMARY}),
        (
            None,
            DriverDeniedError(SUMMARY, "", DETAIL),
            {},
            {"substrate": SUMMARY},
        ),
    ],
)
def test_readiness_omits_substrate_error_text(
    store: Exception | None, substrate: Exception | None, missing: Any, problems: Any
) -> None:
    healthy: Any = Healthy()
    parts: tuple[Any, Any] = (Pingable(store), Pingable(substrate))
    found = readiness_checks(*parts, healthy, healthy).run()
    assert (found.missing, found.problems) == (missing, problems)
