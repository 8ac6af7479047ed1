"""Test the connections to Substrate's API and its router."""

from __future__ import annotations

from collections import Counter
from contextlib import AsyncExitStack, closing
from pathlib import Path

import pytest
from google.protobuf.empty_pb2 import Empty

from kagent_apply.backends.channels import StatusError
from kagent_apply.backends.driver import ActorRoute, ClientTLS
from kagent_apply.backends.substrate.transport import GrpcTransport
from kagent_apply.common.loop import run_on_loop
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.sandboxes.channels import Channels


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


def test_unanswered_probe_gets_a_new_channel_which_resolves_the_name_again() -> None:
    with closing(GrpcTransport("127.0.0.1:1")) as transport:
        first = transport._connection
        with pytest.raises(StatusError):
            transport.call("GetActor", Empty(), Empty, 30)
        transport._check_connection()
        assert transport._connection is not first


def test_no_connection_to_the_router_is_filled() -> None:
    async def count_users() -> Counter[object]:
        channels, route = Channels(), ActorRoute("127.0.0.1:1", None)
        async with AsyncExitStack() as stack:
            return Counter([await stack.enter_async_context(channels.use(route)) for _ in range(240)])

    # Each task may have two calls open, and the probe needs one more of the router's 100 streams.
    assert 2 * max(run_on_loop(count_users()).values()) < 100
