"""Tests for source records on an output branch."""

from __future__ import annotations

import pytest

from kagent_render.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.gitops.branch_output import (
    RecordLocation,
    SourceRecord,
    dump_record,
    parse_record_path,
    read_record,
    record_path,
)
from kagent_render.output.layout import Owner

_PAIR = PairRef("team", "runtime", "lead")
_AGENT = PlatformAgentRef("ops", "platform-agent")
_COMMIT = "0123456789abcdef0123456789abcdef01234567"
_RECORD = SourceRecord(_COMMIT, "rendered", "sha256:" + "0" * 64)
_TEXT = dump_record(_PAIR, _RECORD)


@pytest.mark.parametrize("owner", [_PAIR, _AGENT], ids=str)
@pytest.mark.parametrize("root", ["", "teams/a"])
def test_record_path_round_trips(owner: Owner, root: str) -> None:
    path = f"{root}/{record_path(owner)}" if root else record_path(owner)
    assert parse_record_path(path) == RecordLocation(root, owner)


@pytest.mark.parametrize("owner", [_PAIR, _AGENT], ids=str)
@pytest.mark.parametrize(
    "record", [_RECORD, SourceRecord(_COMMIT, "out/rendered", None), SourceRecord("f" * 64, "rendered", None)]
)
def test_record_round_trips(owner: Owner, record: SourceRecord) -> None:
    assert read_record(dump_record(owner, record)) == record


@pytest.mark.parametrize(
    "path",
    [
        ".kagent/rendered-from/team/runtime.yaml",
        ".kagent/rendered-from/team/runtime/lead.yml",
        ".kagent/rendered-from/team/runtime/lead/more.yaml",
        ".kagent/rendered-from/Team/runtime/lead.yaml",
        ".kagent/rendered-from/team/kustomization.yaml/lead.yaml",
        ".kagent/rendered-from/team/../lead.yaml",
        ".kagent/in-use/team/runtime/lead.yaml",
        "x.kagent/rendered-from/team/runtime/lead.yaml",
    ],
)
def test_other_paths_are_not_records(path: str) -> None:
    assert parse_record_path(path) is None


@pytest.mark.parametrize(
    "text",
    [
        b"",
        _TEXT.partition(b"\n")[2],
        _TEXT.replace(b"RenderedFrom", b"Other"),
        _TEXT.replace(b"v1alpha1", b"v9"),
        _TEXT.replace(_COMMIT.encode(), b"main"),
        _TEXT.replace(_COMMIT.encode(), b"[]"),
        _TEXT.replace(b"output: rendered", b"output: ../rendered"),
        _TEXT.replace(b"output: rendered", b"output: /rendered"),
        _TEXT.replace(b"output: rendered", b"output: ''"),
        _TEXT.replace(b"output: rendered", b'output: "a\\nb"'),
        _TEXT.replace(b"revision: ", b"revision: 5 #"),
        _TEXT + b"---\n{}\n",
        _TEXT + b"\t: [",
        _TEXT.split(b"\n", 1)[0] + b"\n- list\n",
        _TEXT.split(b"\n", 1)[0] + b"\n",
    ],
)
def test_invalid_record_is_ignored(text: bytes) -> None:
    assert read_record(text) is None
