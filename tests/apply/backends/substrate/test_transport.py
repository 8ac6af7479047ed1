"""Test validation of the TLS files for Substrate."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_apply.backends.driver import ClientTLS
from kagent_apply.backends.substrate.transport import GrpcTransport
from kagent_apply.model.errors import DriverRejectedError


@pytest.mark.parametrize("name", ["authority", "certificate", "key"])
def test_missing_tls_file_error_includes_path(tmp_path: Path, name: str) -> None:
    pem = tmp_path / "present.pem"
    pem.write_text("-----BEGIN CERTIFICATE-----\n")
    files = {"authority": pem, "certificate": pem, "key": pem, name: tmp_path / "missing.pem"}
    with pytest.raises(DriverRejectedError, match=r"missing\.pem`: No such file"):
        GrpcTransport("localhost:443", ClientTLS(files["authority"], files["certificate"], files["key"]))


def test_invalid_pem_is_not_quoted(tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.pem"
    wrong.write_text("hunter2")
    with pytest.raises(DriverRejectedError, match="PEM") as caught:
        GrpcTransport("localhost:443", ClientTLS(ca_bundle=wrong))
    assert "hunter2" not in caught.value.message
