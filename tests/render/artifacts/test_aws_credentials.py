"""Test that AWS credentials are found in a step of their own, with our CAs and with their own errors."""

from __future__ import annotations

import hashlib
import json
import ssl
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import trustme
from syrupy.assertion import SnapshotAssertion

from kagent_render.artifacts.s3 import S3Fetcher
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.net.limits import FetchContext, Timeouts
from kagent_render.manifests.hub import S3Source
from kagent_render.packages.errors import ArtifactError
from tests.render.artifacts.archive.archives import ordinary_zip
from tests.servers import Request, ScriptedServer, serving

SOURCE = S3Source("skills", "a.zip", "v1")
CONTEXT = FetchContext(timeouts=Timeouts(connect=60, read=60, headers=60, retry_window=0))
AUTHORITY = trustme.CA()
START_URL = "https://sso.example.com/start"
ROLES = "arn:aws:iam::123456789012:role"
WEB_IDENTITY = "role_arn = {roles}/{role}\nweb_identity_token_file = {home}/token\n"
ASSUMED_ROLE = (
    "role_arn = {roles}/{role}\nsource_profile = own\n"
    "[profile own]\naws_access_key_id = own\naws_secret_access_key = secret-key\n"
)
SSO = f"sso_account_id = 1\nsso_role_name = {{role}}\nsso_region = us-east-1\nsso_start_url = {START_URL}\n"
LOGIN = "login_session = arn:aws:iam::123456789012:user/ann\n"
PROFILES = {"web-identity": WEB_IDENTITY, "assumed-role": ASSUMED_ROLE, "sso": SSO}


def answer(request: Request) -> None:
    """Be the bucket, STS and SSO at once. The role `denied` is refused."""
    sent = request.path + request.body.decode()
    if request.path.startswith("/skills/"):
        request.reply(ordinary_zip({"plugin.json": b"{}"}), x_amz_version_id="v1")
    elif request.command == "GET" and "denied" in sent:
        request.reply(b'{"message": "secret-token"}', 403, x_amzn_errortype="ForbiddenException")
    elif request.command == "GET":
        keys = {"accessKeyId": "temporary", "secretAccessKey": "s", "sessionToken": "t", "expiration": 4e12}
        request.reply(json.dumps({"roleCredentials": keys}).encode())
    elif "denied" in sent:
        error = "<Error><Code>AccessDenied</Code><Message>secret-token</Message></Error>"
        request.reply(f"<ErrorResponse>{error}</ErrorResponse>".encode(), 403)
    else:
        result = "AssumeRoleWithWebIdentityResult" if "WebIdentity" in sent else "AssumeRoleResult"
        fields = (
            "<AccessKeyId>temporary</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
            "<SessionToken>t</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration>"
        )
        request.reply(f"<R><{result}><Credentials>{fields}</Credentials></{result}></R>".encode())


@pytest.fixture
def server(aws: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[ScriptedServer]:
    """Serve every AWS service with a certificate from a private CA, which `SSL_CERT_FILE` names."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    AUTHORITY.issue_cert("127.0.0.1").configure_cert(context)
    AUTHORITY.cert_pem.write_to_path(tmp_path / "ca.pem")
    for name in ("AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        aws.delenv(name, raising=False)
    aws.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    aws.setenv("HOME", str(tmp_path))
    # botocore has expanded `~` when it was imported.
    aws.setattr("botocore.credentials.SSOProvider._SSO_TOKEN_CACHE_DIR", str(tmp_path))
    with serving(answer, context) as running:
        aws.setenv("AWS_ENDPOINT_URL", running.url)
        yield running


def configure(home: Path, profile: str, role: str = "reader") -> None:
    settings = profile.format(roles=ROLES, role=role, home=home)
    (home / "config").write_text(f"[default]\nregion = us-east-1\n{settings}")
    (home / "token").write_text("secret-token")
    login = {"accessToken": "secret-token", "expiresAt": "2099-01-01T00:00:00Z"}
    (home / f"{hashlib.sha1(START_URL.encode()).hexdigest()}.json").write_text(json.dumps(login))


def fail(server: ScriptedServer) -> str:
    """Return the text of a failure, which must come before any request to the bucket."""
    with pytest.raises(ArtifactError) as failure:
        S3Fetcher().fetch(SOURCE, [""], CONTEXT)
    assert failure.value.reason is Reason.ARTIFACT_FETCH_FAILED
    assert not [request for request in server.requests if request.path.startswith("/skills/")]
    text = f"{failure.value.message} | {failure.value.hint}"
    assert "secret" not in text
    assert "skills" not in text
    return text.replace(server.host, "HOST")


@pytest.mark.parametrize("profile", PROFILES.values(), ids=PROFILES.keys())
def test_private_ca_applies_and_the_keys_are_reused(
    server: ScriptedServer, tmp_path: Path, profile: str
) -> None:
    configure(tmp_path, profile)
    fetcher = S3Fetcher()
    for _ in range(2):
        assert fetcher.fetch(SOURCE, [""], CONTEXT).files
    _, first, second = server.requests
    for download in (first, second):
        assert "Credential=temporary/" in download.headers["Authorization"]
        assert download.headers["X-Amz-Security-Token"] == "t"


@pytest.mark.parametrize("profile", PROFILES.values(), ids=PROFILES.keys())
def test_refused_role_is_not_blamed_on_the_bucket(
    server: ScriptedServer, tmp_path: Path, profile: str, snapshot: SnapshotAssertion
) -> None:
    configure(tmp_path, profile, "denied")
    assert fail(server) == snapshot


def test_untrusted_sts_gets_no_token(
    server: ScriptedServer, aws: pytest.MonkeyPatch, tmp_path: Path, snapshot: SnapshotAssertion
) -> None:
    configure(tmp_path, WEB_IDENTITY)
    trustme.CA().cert_pem.write_to_path(tmp_path / "other.pem")
    aws.setenv("AWS_CA_BUNDLE", str(tmp_path / "other.pem"))
    assert fail(server) == snapshot
    assert server.requests == []


def test_missing_sso_login_says_to_log_in(server: ScriptedServer, tmp_path: Path) -> None:
    configure(tmp_path, SSO.replace("sso.example.com", "other.example.com"))
    assert fail(server).endswith("run `aws sso login`")


@pytest.mark.parametrize(("signer", "cure"), [(None, "`botocore[crt]`"), (object(), "run `aws login`")])
def test_profile_from_aws_login_says_what_is_missing(
    server: ScriptedServer, aws: pytest.MonkeyPatch, tmp_path: Path, signer: object, cure: str
) -> None:
    aws.setattr("botocore.credentials.EC", signer)  # botocore imports this from its extra `crt`.
    configure(tmp_path, LOGIN)
    assert cure in fail(server)


def test_client_gets_refreshed_keys(server: ScriptedServer, tmp_path: Path) -> None:
    configure(tmp_path, "credential_process = cat {home}/keys\n")
    fetcher = S3Fetcher()
    for name in ("first", "second"):
        # botocore refreshes keys that expire within a quarter of an hour.
        expiry = datetime.now(UTC) + timedelta(minutes=9)
        keys = {"Version": 1, "AccessKeyId": name, "SecretAccessKey": "s", "Expiration": expiry.isoformat()}
        (tmp_path / "keys").write_text(json.dumps(keys))
        fetcher.fetch(SOURCE, [""], CONTEXT)
        assert f"Credential={name}/" in server.requests[-1].headers["Authorization"]


def test_untrusted_endpoint_does_not_need_credentials(server: ScriptedServer, tmp_path: Path) -> None:
    configure(tmp_path, WEB_IDENTITY, "denied")
    assert S3Fetcher(anonymous=True).fetch(SOURCE, [""], CONTEXT).files
    (download,) = server.requests
    assert "Authorization" not in download.headers
