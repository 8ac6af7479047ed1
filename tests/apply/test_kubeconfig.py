"""Test how the server reads a kubeconfig."""

from pathlib import Path
from typing import Any

import pytest

from kagent_apply.controller.client import load_configuration

KUBECONFIG = """{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
users: [{name: u, user: {tokenFile: token}}],
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1", insecure-skip-tls-verify: true}}]}"""


def test_rotated_token_is_used_and_insecure_tls_is_logged(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "config").write_text(KUBECONFIG)
    (tmp_path / "token").write_text("expired")
    configuration: Any = load_configuration(tmp_path / "config", {})
    for token in ("first", "second"):
        (tmp_path / "token").write_text(f"{token}\n")
        assert configuration.auth_settings()["BearerToken"]["value"] == f"Bearer {token}"
    assert caplog.text.count("insecure-skip-tls-verify") == 1
