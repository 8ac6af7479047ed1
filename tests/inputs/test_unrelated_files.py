"""Test which files block a render if they are not valid YAML."""

from __future__ import annotations

import pytest

from tests.inputs.repository import Repository

pytestmark = pytest.mark.oracle


@pytest.mark.parametrize(
    "line",
    [
        "apiVersion: triage.kagent.dev/v1",
        "# See https://kagent.dev/docs",
        "# Used by kagent.dev agents",
        "labels: {kagent.dev/version: a}",
        "apiGroups: [kagent.dev]",
    ],
)
@pytest.mark.parametrize("resources", ["agents.yaml", "agents.yaml, other.yaml"])
def test_unrelated_file_does_not_block(repo: Repository, line: str, resources: str) -> None:
    repo.write(
        {
            "base/kustomization.yaml": f"namespace: shop\nresources: [{resources}]\n",
            "base/other.yaml": f"{line}\nkind: Rule\nspec: a: b\n",
        }
    )
    assert "clerk" in repo.render()
    assert repo.findings("warning") == [("SourceSkipped", "base/other.yaml")]


@pytest.mark.parametrize(
    "version", ["kagent.dev/v1alpha2", "api.kagent.dev/v1alpha3", "render.kagent.dev/v1", "kagent.dev/${V}"]
)
def test_file_that_also_names_a_kagent_group_blocks(repo: Repository, version: str) -> None:
    repo.write({"other.yaml": f"apiVersion: triage.kagent.dev/v1\n---\napiVersion: {version}\nspec: a: b\n"})
    assert ("YAMLInvalid", "other.yaml") in repo.findings()
