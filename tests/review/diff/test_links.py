"""A review links to its rules only if it knows where they are."""

from pathlib import Path

import pytest

from tests.review.cli.gated import add_tool, copy_example
from tests.running import run

SOURCE = "https://git.example.com/platform/kagent-gitops/blob/v1"


@pytest.mark.parametrize("output", ["text", "markdown", "html"])
@pytest.mark.parametrize("source", [SOURCE, "", 'https://example.com/"><script>'])
def test_link_needs_a_known_address(tmp_path: Path, output: str, source: str) -> None:
    project = copy_example(tmp_path / "project")
    add_tool(project)
    result = run(
        "diff", "--fail-on", "risk", "-o", output, cwd=project, env={"KAGENT_RENDER_SOURCE_URL": source}
    )
    assert result.status == 1
    assert "ability" in result.out
    if source == SOURCE:
        assert f"{SOURCE}/docs/reference/risk.md#ability" in result.out
    else:
        assert "https://" not in result.out
