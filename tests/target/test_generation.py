"""MERGED."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

import pytest

from tests.docs.markdown import read_page
from tests.support import REPOSITORY
from tests.target.generation import ALL, generate


@pytest.mark.parametrize("group", ALL)
def test_generated_code_is_current(tmp_path: Path, group: str) -> None:
    written = generate(ALL[group], tmp_path)
    committed = {path.name: path.read_bytes() for path in ALL[group].directory.glob("*_pb2*.py*")}
    assert committed.keys() == written.keys()
    assert {name for name, data in written.items() if committed[name] != data} == set(), "run `make proto`"


def test_every_proto_file_is_compiled() -> None:
    sources = {path.name for path in (REPOSITORY / "proto").rglob("*.proto")}
    assert sources == {Path(file).name for messages in ALL.values() for file in messages.files}


@pytest.mark.parametrize("group", ALL)
def test_generated_code_matches_minimum_protobuf_version(group: str) -> None:
    allowed = tomllib.loads(read_page("pyproject.toml"))["project"]["dependencies"]
    (oldest,) = (match[1] for line in allowed if (match := re.match(r"protobuf>=([0-9.]+)", line)))
    for path in ALL[group].directory.glob("*_pb2.py"):
        (made_for,) = re.findall(r"^# Protobuf Python Version: ([0-9.]+)$", path.read_text(), re.MULTILINE)
        assert made_for == oldest, path.relative_to(REPOSITORY)
