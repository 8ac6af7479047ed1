"""Check the tables in the instance API reference against the code."""

from __future__ import annotations

import re

import grpc

from kagent_apply.model.errors import RpcReason, StatusCode
from kagent_apply.model.instance import FailureReason
from kagent_apply.model.lifecycle import START_STATES
from tests.docs.markdown import read_page

PAGE = "docs/reference/instance-api.md"


def _row(first: str) -> list[str]:
    (line,) = re.findall(rf"^\| {first} \| (.*) \|$", read_page(PAGE), re.MULTILINE)
    return str(line).split(" | ")


def test_operation_table() -> None:
    for operation, states in START_STATES.items():
        assert _row(operation.name)[0].split(", ") == [state.name for state in sorted(states)]


def test_failure_table() -> None:
    for reason in FailureReason:
        assert _row(f"`{reason}`")


def test_error_table() -> None:
    rows = re.findall(r"^\| `([A-Z_]+)` \| (.+?) \|", read_page(PAGE), re.MULTILINE)
    assert (
        set(StatusCode) - {StatusCode.CANCELLED}
        <= {status for status, _ in rows}
        <= {code.name for code in grpc.StatusCode}
    )
    reasons = {reason for _, cell in rows for reason in re.findall(r"`([A-Z_]+)`", cell)}
    reasons.update(re.findall(r"^\| `([A-Z_]+)` ", read_page("docs/reference/a2a.md"), re.MULTILINE))
    assert reasons == set(RpcReason)
