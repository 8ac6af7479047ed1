"""Test finding the artifacts and ActorTemplates that a root uses."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.model import format_field
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.usage import find_artifact_uses
from kagent_render.manifests.hub import ArtifactSource, OciSource
from kagent_render.manifests.packages.errors import ArtifactError
from tests.sample_manifests import HARNESS, ZEROS, documents, model, reasons_and_fields

REFERENCE = f"r.example/content@sha256:{ZEROS}"


CHILD = "[{agent: {name: child, description: d, templateRef: {name: child}}}]"


def source(path: str = "") -> ArtifactSource:
    return ArtifactSource(OciSource(REFERENCE), path)


def template(name: str, *paths: str, tools: str = "[]", includes: str = "[{name: runtime}]") -> str:
    skills = ", ".join(
        f"{{name: s{number}, source: {{oci: '{REFERENCE}', path: '{path}'}}}}"
        for number, path in enumerate(paths)
    )
    return (
        "apiVersion: kagent.dev/v1alpha2\nkind: AgentTemplate\n"
        f"metadata: {{namespace: team, name: {name}}}\n"
        f"spec: {{modelConfig: {{name: model}}, systemPrompt: Help., tools: {tools}, skills: [{skills}],"
        f" harnesses: {{include: {includes}}}}}\n"
    )


def uses(*texts: str) -> list[tuple[str, str, str]]:
    """Return the template name, field and artifact path of each reference."""
    result = find_artifact_uses(documents(*texts))
    assert result.source_errors == ()
    return [(use.template.name, format_field(use.field), use.source.path) for use in result.known]


def test_includes_artifacts_of_sub_agents() -> None:
    lead, child = template("lead", "x", "y", tools=CHILD), template("child", "x", includes="[]")
    assert uses(HARNESS, model("{provider: OpenAI, model: m}"), lead, child) == [
        ("lead", "spec.skills[0].source", "x"),
        ("lead", "spec.skills[1].source", "y"),
        ("child", "spec.skills[0].source", "x"),
    ]


def test_shared_template_is_counted_once() -> None:
    assert len(uses(HARNESS, template("lead", "x", tools=CHILD), template("child", "y"))) == 2


def test_sources_are_distinct_and_in_order_of_use() -> None:
    texts = (HARNESS, template("lead", "y", "x", "y"), template("other", "x", "z"))
    assert find_artifact_uses(documents(*texts)).sources == [source("y"), source("x"), source("z")]


@pytest.mark.parametrize(
    "texts",
    [
        pytest.param([template("lead", "x")], id="no Harness"),
        pytest.param([HARNESS, template("lead", "x")], id="no ModelConfig"),
        pytest.param([HARNESS, template("lead", "x", tools=CHILD)], id="no child"),
        pytest.param(
            [HARNESS.replace("r: {}", "r: {matchLabels: {a: b}}"), template("lead", "x")], id="not admitted"
        ),
        pytest.param([HARNESS, model("{provider: X}"), template("lead", "x")], id="a broken ModelConfig"),
    ],
)
def test_includes_artifacts_of_invalid_pair(texts: list[str]) -> None:
    assert uses(*texts) == [("lead", "spec.skills[0].source", "x")]


def test_skips_template_without_pair() -> None:
    assert uses(HARNESS, template("lead", "x", includes="[]")) == []


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (template("broken").replace("systemPrompt", "systemPromt"), "UnknownField"),
        (template("broken").replace("AgentTemplate", "AgentTemplat"), "UnknownField"),
        (template("broken").replace("v1alpha2", "v1alpha9"), "UnsupportedVersion"),
        (template("lead"), "DuplicateObject"),
        (HARNESS.replace("name: runtime", "name: other").replace("workload:", "workloads:"), "UnknownField"),
    ],
)
def test_invalid_template_or_harness_is_source_error(text: str, reason: str) -> None:
    result = find_artifact_uses(documents(HARNESS, template("lead", "x"), text))
    assert {error.reason.value for error in result.source_errors} >= {reason}


def test_artifact_error_points_at_field() -> None:
    (use,) = find_artifact_uses(documents(HARNESS, template("lead", "x"))).known
    error = use.diagnostic(ArtifactError(Reason.ARTIFACT_NOT_FOUND, "it is gone", "look for it"))
    assert reasons_and_fields([error]) == [("ArtifactNotFound", "spec.skills[0].source")]
    assert (error.message, error.hint) == ("it is gone", "look for it")
    assert error.source is not None
    assert (error.source.path, error.source.line) == ("1.yaml", 4)
