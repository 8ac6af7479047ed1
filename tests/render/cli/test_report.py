"""Test the output formats for CI systems."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest

from kagent_render.cli.options import CI_FORMATS
from tests.git_repositories import git
from tests.render.team import LEAD, append, edit, write_team
from tests.running import Run, run


def parse_locations(outcome: Run, output_format: str) -> list[str]:
    """Extract `path:line` of each diagnostic from any CI format."""
    match output_format:
        case "gitlab":
            entries = [entry["location"] for entry in outcome.json]
            return [f"{location['path']}:{location['lines']['begin']}" for location in entries]
        case "sarif":
            results = outcome.json["runs"][0]["results"]
            entries = [result["locations"][0]["physicalLocation"] for result in results]
            return [f"{at['artifactLocation']['uri']}:{at['region']['startLine']}" for at in entries]
        case "github":
            return [":".join(pair) for pair in re.findall(r"file=([^,]+),line=(\d+)", outcome.out)]
        case _:
            return re.findall(r"^\| `([^`]+)` \| \w+ `", outcome.out, re.MULTILINE)


@pytest.fixture(scope="module")
def stale(rendered_team: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a repository with one stale root and one up-to-date root."""
    top = tmp_path_factory.mktemp("stale")
    for location in ("apps/search", "ops"):
        shutil.copytree(rendered_team, top / location)
    git(top, "init", "--quiet", "--initial-branch=main", ".")
    git(top, "add", "--all", "--force", ".")
    git(top, "commit", "--quiet", "--message", "start")
    edit(top / "apps/search/lead.yaml", "You lead.", "You decide.")
    return top


@pytest.mark.parametrize(
    ("directory", "output_format"),
    [
        *((".", output_format) for output_format in CI_FORMATS),
        *((directory, "gitlab") for directory in ("apps", "apps/search", "apps/search/rendered/team")),
    ],
)
def test_paths_are_relative_to_repository(stale: Path, directory: str, output_format: str) -> None:
    result = run("check", "-o", output_format, cwd=stale / directory)
    assert result.status == 1
    assert "apps/search/lead.yaml:20" in parse_locations(result, output_format)
    assert all(
        location.startswith(("apps/search/", "ops/")) for location in parse_locations(result, output_format)
    )


@pytest.mark.parametrize("output_format", CI_FORMATS)
def test_stderr_contains_only_summaries(stale: Path, output_format: str) -> None:
    result = run("check", "-o", output_format, cwd=stale)
    assert result.err.splitlines() == [
        "✗ apps/search: 1 of 3 agents not current (1 error)",
        "✓ ops: 3 agents current",
    ]


@pytest.fixture(scope="module")
def broken(rendered_team: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a root that references a missing MCP server."""
    directory = shutil.copytree(rendered_team, tmp_path_factory.mktemp("broken") / "team")
    edit(directory / "lead.yaml", "name: search}", "name: serch}")
    return directory


@pytest.mark.parametrize(
    ("command", "output_format"),
    [
        *(("render --offline", output_format) for output_format in CI_FORMATS),
        *((command, "gitlab") for command in ("check", "verify --offline")),
    ],
)
def test_render_check_and_verify_support_ci_formats(broken: Path, command: str, output_format: str) -> None:
    result = run(*command.split(), "-o", output_format, cwd=broken)
    assert result.status == 1
    assert "MCPServerNotFound" in result.out
    assert "lead.yaml:28" in parse_locations(result, output_format)


@pytest.mark.parametrize("output_format", CI_FORMATS)
def test_clean_root_exits_0(team: Path, output_format: str) -> None:
    result = run("check", "-o", output_format, cwd=team)
    assert result.status == 0
    assert result.err == "✓ 3 agents current\n"


@pytest.mark.parametrize("output_format", CI_FORMATS)
def test_missing_root_is_reported_at_config_file(tmp_path: Path, output_format: str) -> None:
    git(tmp_path, "init", "--quiet", ".")
    (tmp_path / "apps").mkdir()
    result = run("check", "apps", "-o", output_format, cwd=tmp_path)
    assert result.status == 2
    assert parse_locations(result, output_format) == ["apps/kagent-render.yaml:1"]
    assert parse_locations(run("check", "-o", output_format, cwd=tmp_path), output_format) == [
        "kagent-render.yaml:1"
    ]


@pytest.mark.parametrize("output_format", CI_FORMATS)
def test_stdin_errors_are_reported_at_config_file(team: Path, output_format: str) -> None:
    result = run("check", "-f", "-", "-o", output_format, cwd=team, stdin=LEAD.encode())
    assert result.status == 1
    assert "kagent-render.yaml:1" in parse_locations(result, output_format)
    assert not any(location.startswith("<") for location in parse_locations(result, output_format))


def test_paths_outside_git_are_relative_to_path_or_root(broken: Path) -> None:
    for directory, location in ((broken.parent, "team/lead.yaml:28"), (broken / "rendered", "lead.yaml:28")):
        assert location in parse_locations(run("check", "-o", "gitlab", cwd=directory), "gitlab")


def test_notes_require_verbose(mixed: Path) -> None:
    def count(*flags: str) -> int:
        return len(parse_locations(run("check", "--offline", "-o", "gitlab", *flags, cwd=mixed), "gitlab"))

    notes = [
        item
        for item in run("check", "--offline", "-o", "json", cwd=mixed).json["diagnostics"]
        if item["severity"] == "info"
    ]
    assert notes
    assert count("-v") == count() + len(notes)


@pytest.mark.parametrize("output_format", CI_FORMATS)
def test_secret_values_are_not_printed(tmp_path: Path, output_format: str) -> None:
    directory = write_team(tmp_path / "team")
    edit(directory / "inputs.yaml", "stringData:", "strngData:")
    edit(
        directory / "inputs.yaml",
        "AWS_BEARER_TOKEN_BEDROCK: not-kept",
        "AWS_BEARER_TOKEN_BEDROCK: s3cr3t-v4lue",
    )
    result = run("check", "-o", output_format, cwd=directory)
    assert result.status == 1
    assert "s3cr3t" not in result.out + result.err


def test_markup_in_messages_is_escaped(team: Path) -> None:
    name = "</td>@octocat ![x](https://evil.example) ::error::"
    append(team / "lead.yaml", f"  {json.dumps(name)}: 1\n")
    markdown = run("check", "-o", "markdown", cwd=team).out
    assert f"`{name}`" in markdown
    assert run("check", "-o", "github", cwd=team).out.count("::error ") == len(
        run("check", "-o", "json", cwd=team).errors
    )


def test_max_size_limits_markdown(team: Path) -> None:
    unknown = "".join(f"  unknown{number}: 1\n" for number in range(100))
    append(team / "lead.yaml", unknown)
    short = run("check", "-o", "markdown", "--max-size", "4096", cwd=team)
    assert len(short.out.encode()) <= 4096
    assert len(parse_locations(short, "markdown")) < 100
    assert len(parse_locations(run("check", "-o", "markdown", cwd=team), "markdown")) >= 100


@pytest.mark.parametrize(
    "args",
    [
        ("--max-size", "4096"),
        ("-o", "markdown", "--max-size", "1"),
        ("-o", "markdown", "--max-size", "9999999"),
    ],
)
def test_rejects_invalid_max_size(team: Path, args: tuple[str, ...]) -> None:
    assert run("check", *args, cwd=team).status == 2


def test_directory_name_cannot_inject_workflow_command(rendered_team: Path, tmp_path: Path) -> None:
    for name in ("##[add-mask]a", "b"):
        shutil.copytree(rendered_team, tmp_path / name)
    result = run("check", "-o", "github", cwd=tmp_path)
    assert result.status == 0
    assert "##[" not in result.err
    assert all(line.startswith("::warning ") for line in result.out.splitlines())


def test_sarif_is_written_without_errors(team: Path) -> None:
    document: Any = run("check", "-o", "sarif", cwd=team).json
    assert document["version"] == "2.1.0"
    assert document["runs"][0]["invocations"] == [{"executionSuccessful": True}]
