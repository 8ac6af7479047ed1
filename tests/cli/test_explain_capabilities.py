"""Tests for `explain PAIR capabilities`."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from kagent_render.compile.capabilities import CAPABILITY_TYPES
from tests.cli.team import CONFIG, PAIR
from tests.cli.test_capability_records import write_record
from tests.running import run


@pytest.fixture
def project(team: Path) -> Path:
    (team / "kagent-render.yaml").write_text(f"{CONFIG}  capabilities: [.kagent/capabilities/*.yaml]\n")
    write_record(team, approvals="unproven")
    return team


def explain(root: Path) -> dict[str, Any]:
    result = run("explain", PAIR, "capabilities", "-o", "json", cwd=root)
    assert result.status == 0, result.err
    found: dict[str, Any] = result.json
    return found


def test_record_details(project: Path) -> None:
    found = explain(project)
    assert (found["record"], found["version"], found["adapter"]) == ("ours", "1", "python")
    assert found["runtime"] == {"name": "our runtime", "version": "1.2.3"}
    assert found["chosenBy"] == "image"
    assert found["digest"].startswith("sha256:")


def test_every_capability_is_listed_with_its_requirements(project: Path) -> None:
    lines = {line["name"]: line for line in explain(project)["capabilities"]}
    assert list(lines) == list(CAPABILITY_TYPES)
    depth = lines["maxNativeAgentDepth"]
    assert (depth["value"], depth["evidence"]) == (1, "seen")
    assert depth["needs"] == [{"requirement": "maxNativeAgentDepth>=1", "met": True}]
    (needed,) = depth["neededBy"]
    assert (needed["object"]["name"], needed["field"]) == ("lead", "spec.tools[1].agent")
    assert needed["source"]["path"] == "lead.yaml"
    assert (lines["streaming"]["value"], lines["streaming"]["neededBy"]) == (False, [])
    assert lines["mcpTransports"]["value"] == ["streamable-http"]
    assert lines["approvals"]["value"] == "unproven"


def test_pair_with_unmet_requirement_is_explained(project: Path) -> None:
    write_record(project, nativeAgentTools="false")
    lines = {line["name"]: line for line in explain(project)["capabilities"]}
    assert lines["nativeAgentTools"]["needs"] == [{"requirement": "nativeAgentTools", "met": False}]
    result = run("explain", PAIR, "capabilities", cwd=project)
    assert result.status == 0
    (row,) = (line for line in result.out.splitlines() if line.startswith("nativeAgentTools"))
    assert row.split() == ["nativeAgentTools", "yes", "(denied)", "false", "1"]


def test_table_is_aligned_and_fits_80_columns(project: Path) -> None:
    lines = run("explain", PAIR, "capabilities", cwd=project).out.splitlines()
    assert lines[:2] == [PAIR, "record ours, for this image"]
    table = lines[5 : lines.index("", 5)]
    starts = [table[0].index(column) for column in ("NEEDED HERE", "VALUE", "EVIDENCE")]
    assert len(table) == len(CAPABILITY_TYPES) + 1
    assert all(line[start - 2 : start].strip() == "" for line in table for start in starts)
    assert max(map(len, table)) <= 80
    assert lines[-2:] == ["  1  seen", "  2  not listed in the record"]


def test_long_values_wrap(project: Path) -> None:
    options = ["Bedrock.promptCaching", "Bedrock.cacheTTL", "Bedrock.readTimeout", "Bedrock.connectTimeout"]
    write_record(project, modelOptions=f"[{', '.join(options)}]")
    lines = run("explain", PAIR, "capabilities", cwd=project).out.splitlines()
    table = lines[5 : lines.index("", 5)]
    start, end = table[0].index("VALUE"), table[0].index("EVIDENCE")
    first = next(at for at, line in enumerate(table) if line.startswith("modelOptions"))
    last = next(at for at, line in enumerate(table) if line.startswith("outputSchema"))
    assert " ".join(line[start:end].strip() for line in table[first:last]) == ", ".join(options)


def test_ambiguous_pair_needs_a_path(project: Path, tmp_path: Path) -> None:
    above = tmp_path / "above"
    for name in ("one", "two"):
        shutil.copytree(project, above / name)
    result = run("explain", PAIR, "capabilities", cwd=above)
    assert result.status == 2
    assert "2 projects" in result.err
    assert "`one`" in result.err
    assert "`two`" in result.err
    assert run("explain", PAIR, "capabilities", "two", cwd=above).status == 0
