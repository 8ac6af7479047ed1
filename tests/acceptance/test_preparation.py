"""The proposal's rules for manifests, attachment and preparation."""

from __future__ import annotations

import json
import re
import shutil
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tests.acceptance.project import (
    COORDINATOR,
    HARNESS,
    KAGENT_API,
    MODEL,
    PROPOSAL_API,
    RESEARCHER,
    REVIEWER,
    Project,
    bind,
)
from tests.cached import EXAMPLE_PLUGIN, cache_example_plugin, read_package
from tests.running import EXAMPLE, run, tree

SERVER = {"kind": "RemoteMCPServer", "name": "tickets"}
SOURCE = "spec.plugins.0.source"


def test_whole_example_can_be_pasted_into_the_starter(project: Project) -> None:
    harness = re.sub(r"sha256:\w+", f"sha256:{'0' * 64}", (EXAMPLE / f"agents/{HARNESS}.yaml").read_text())
    (project.root / "agents/pasted.yaml").write_text(harness)
    pairs = project.render("--strict")["agents"]
    assert [pair["template"] for pair in pairs] == ["assistant", COORDINATOR, RESEARCHER, REVIEWER]
    assert project.run("check").status == 0

    project.edit(HARNESS, "spec.env", [{"name": "LOG_LEVEL", "value": "debug"}])
    assert project.refuse()["reason"] == "DuplicateObject"


@pytest.mark.parametrize(
    ("field", "value", "reason", "reported"),
    [
        ("python", None, "InvalidSpec", "spec"),
        ("claude", {}, "InvalidSpec", "spec"),
        ("capabilities", {"streaming": True}, "UnknownField", "spec.capabilities"),
        ("workload.image", "example.com/runtime:1", "InvalidSpec", "spec.workload.image"),
        ("env", [{"name": "A"}], "InvalidSpec", "spec.env[0]"),
        (
            "env",
            [{"name": "A", "value": "a", "credentialRef": {"name": "a", "key": "b"}}],
            "InvalidSpec",
            "spec.env[0]",
        ),
    ],
)
def test_invalid_harness(project: Project, field: str, value: Any, reason: str, reported: str) -> None:
    project.edit(HARNESS, f"spec.{field}", value)
    error = project.refuse()
    assert (error["reason"], error["field"]) == (reason, reported)


@pytest.mark.parametrize(
    ("field", "value", "reason", "reported"),
    [
        ("modelConfig", None, "InvalidSpec", "modelConfig"),
        ("modelConfig.namespace", "other", "CrossNamespaceReference", "modelConfig.namespace"),
        ("tools.0", {}, "InvalidSpec", "tools[0]"),
        ("tools.0.mcp", {"server": SERVER, "tools": ["find"]}, "InvalidSpec", "tools[0]"),
        ("tools.0", {"mcp": {"server": SERVER}}, "InvalidSpec", "tools[0].mcp.tools"),
        ("tools.0.agent.description", None, "InvalidSpec", "tools[0].agent.description"),
        ("harnesses.include.0.name", "*", "InvalidSpec", "harnesses.include[0].name"),
        ("extends", {"name": REVIEWER}, "UnknownField", "extends"),
    ],
)
def test_invalid_template(project: Project, field: str, value: Any, reason: str, reported: str) -> None:
    project.edit(COORDINATOR, f"spec.{field}", value)
    error = project.refuse()
    assert (error["reason"], error["field"]) == (reason, f"spec.{reported}")


def test_harness_alone_produces_nothing(project: Project) -> None:
    for name in ("assistant", COORDINATOR, "specialists"):
        (project.root / f"agents/{name}.yaml").unlink()
    assert project.render()["agents"] == []
    assert not list(project.root.rglob("actortemplates"))


def test_template_needs_only_a_model(project: Project) -> None:
    project.edit(REVIEWER, "spec.systemPrompt", None)
    project.render("--strict")


@pytest.mark.parametrize(
    ("name", "field", "value", "condition", "reason"),
    [
        (HARNESS, "spec.allowedAgentTemplates", None, "Accepted", "NotAdmitted"),
        (COORDINATOR, "metadata.labels", None, "Accepted", "NotAdmitted"),
        (REVIEWER, "metadata.labels", None, "Accepted", "NotAdmitted"),
        (REVIEWER, "spec.harnesses", None, "Accepted", "NotIncluded"),
        (REVIEWER, "metadata.namespace", "other", "ResolvedRefs", "TemplateNotFound"),
        (MODEL, "metadata.namespace", "other", "ResolvedRefs", "ModelConfigNotFound"),
        (
            REVIEWER,
            "spec.tools",
            [bind("back", COORDINATOR, isolation="Dedicated")],
            "ResolvedRefs",
            "CycleDetected",
        ),
        (RESEARCHER, "spec.tools", [bind("deep", "assistant")], "Compatible", "SharedDepthExceeded"),
    ],
)
def test_ineligible_tree(
    project: Project, name: str, field: str, value: Any, condition: str, reason: str
) -> None:
    project.edit(name, field, value)
    result = project.run("render")
    (pair,) = (pair for pair in result.json["agents"] if pair["template"] == COORDINATOR)
    conditions = {found["type"]: found for found in pair["conditions"]}
    assert list(conditions) == ["Accepted", "ResolvedRefs", "Compatible", "Prepared"]
    assert (conditions[condition]["status"], conditions[condition]["reason"]) == ("False", reason), conditions
    assert all(error["source"]["line"] and error["field"] for error in result.errors)


def test_each_dedicated_binding_starts_a_sandbox_with_one_shared_level(project: Project) -> None:
    twice = [bind(name, REVIEWER, isolation="Dedicated") for name in ("first", "second")]
    project.edit(RESEARCHER, "spec.tools", twice)
    project.edit(REVIEWER, "spec.tools", [bind("aide", "assistant")])
    project.render("--strict")
    lock = project.lock()
    assert list(lock["sandboxes"]) == ["/", "/researcher/first", "/researcher/second", "/reviewer"]
    assert {"/researcher", "/reviewer/aide"} <= lock["agents"].keys()
    assert len(list(project.root.rglob(f"{COORDINATOR}/actortemplates/*"))) == 4


def test_prompt_is_rendered_and_pinned(project: Project) -> None:
    project.add("v1", "ConfigMap", "texts", data={"rules": "Be brief."})
    project.edit(COORDINATOR, "spec.promptTemplate", {"dataSources": [{"name": "texts"}]})
    project.edit(COORDINATOR, "spec.systemPrompt", '{{ .AgentTemplateName }}: {{ include "texts/rules" }}')
    project.render()
    assert project.lock()["agents"]["/"]["systemPrompt"] == f"{COORDINATOR}: Be brief."
    project.edit("texts", "data.rules", "Be thorough.")
    assert project.run("check").status == 1


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        ({"oci": "example.com/plugin:1"}, "SourceNotImmutable"),
        ({"git": {"url": "https://example.com/plugin", "commit": "12ab34c"}}, "SourceNotImmutable"),
        ({"bucket": {"s3": {"bucket": "b", "key": "k"}}}, "SourceNotImmutable"),
        ({"bucket": {"s3": {"bucket": "b", "key": "k", "versionId": "v", "eTag": "e"}}}, "UnknownField"),
        ({"bucket": {"gcs": {"bucket": "b"}}}, "UnknownField"),
    ],
)
def test_plugin_source_must_be_immutable(project: Project, source: Any, reason: str) -> None:
    project.edit(COORDINATOR, SOURCE, source)
    assert project.refuse()["reason"] == reason


@pytest.mark.usefixtures("fresh_cache")
def test_plugin_needs_the_exact_schema_and_gives_only_selected_skills(
    project: Project, tmp_path: Path
) -> None:
    plugin = shutil.copytree(EXAMPLE_PLUGIN, tmp_path / "plugin")
    manifest = (plugin / "plugin.json").read_text()
    (plugin / "plugin.json").write_text(manifest.replace("1.0.0", "1.0.1"))
    cache_example_plugin(read_package(plugin), region=None)
    assert project.refuse()["field"].startswith("spec.plugins[0]")

    (plugin / "plugin.json").write_text(manifest)
    (plugin / "mcp.json").write_text('{"mcpServers": {"extra": {"url": "https://extra.example.com"}}}')
    cache_example_plugin(read_package(plugin), region=None)
    project.render()
    output = str(tree(project.root / "rendered"))
    assert [text in output for text in ("code-review", "commit-messages", "extra.example")] == [
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(
    ("name", "field", "value"),
    [
        (HARNESS, "spec.workload.image", f"example.com/runtime@sha256:{'1' * 64}"),
        (RESEARCHER, "spec.systemPrompt", "Guess."),
        (MODEL, "spec.apiKeySecretKey", "other"),
        (COORDINATOR, "spec.tools.1.agent.isolation", "Shared"),
        (COORDINATOR, "spec.plugins.0.skills", ["commit-messages"]),
    ],
)
def test_changed_input_makes_a_new_revision(project: Project, name: str, field: str, value: Any) -> None:
    project.render()
    before = project.lock()["revision"]
    project.edit(name, field, value)
    project.render()
    assert project.lock()["revision"] != before


@pytest.mark.parametrize("engine", ["claude", "codex"])
def test_cli_harness_gets_ordinary_agent_definitions(project: Project, engine: str) -> None:
    project.use_engine(engine, "https://models.example.com")
    project.render()
    (definition,) = json.loads(project.variables()["KAGENT_AGENTS_JSON"]).values()
    prompt = (
        definition["prompt"] if engine == "claude" else tomllib.loads(definition)["developer_instructions"]
    )
    assert prompt == "Investigate the available evidence."


def test_missing_capability_fails_only_the_binding_that_needs_it(project: Project) -> None:
    project.deny_capability("nativeAgentTools")
    error = project.refuse()
    assert (error["reason"], error["field"]) == ("CapabilityUnsupported", "spec.tools[0].agent")
    project.edit(COORDINATOR, "spec.tools.0", None)
    project.render()


def test_configuration_may_be_256_kib(project: Project) -> None:
    project.edit(COORDINATOR, "spec.systemPrompt", "x" * 260_000)
    project.render("--strict")
    variables = project.variables()
    assert len(variables) <= 32
    assert max(map(len, variables.values())) <= 32_768

    project.edit(RESEARCHER, "spec.systemPrompt", "猫" * 1000)
    error = project.refuse()
    assert (error["reason"], error["field"]) == ("RevisionTooLarge", "spec.systemPrompt")


def test_hint_says_that_a_long_prompt_takes_variables(project: Project) -> None:
    project.edit("assistant", "spec.systemPrompt", "x" * 250_000)
    project.edit(HARNESS, "spec.env", [{"name": f"A{number}", "value": "a"} for number in range(15)])
    assert "takes 7 of the variables" in project.refuse()["hint"]


def test_harness_cannot_extend_the_configuration(project: Project) -> None:
    project.edit(HARNESS, "spec.env", [{"name": "KAGENT_CONFIG_JSON_2", "value": "}"}])
    assert project.refuse()["reason"] == "ReservedEnvName"


@pytest.mark.parametrize(
    ("api", "name", "field", "value", "equivalent"),
    [
        (PROPOSAL_API, HARNESS, "spec", {"kagent": {}}, "`python`"),
        (PROPOSAL_API, "assistant", "spec.tools", [{"subAgent": {}}], "`agent`"),
        (PROPOSAL_API, "assistant", "spec.outputSchema", {"type": "object"}, "no equivalent"),
        (
            PROPOSAL_API,
            "assistant",
            "metadata.annotations",
            {"render.kagent.dev/dedicated": "a"},
            "isolation",
        ),
        (PROPOSAL_API, MODEL, "spec.stream", False, "write the ModelConfig"),
        (KAGENT_API, HARNESS, "spec.allowedAgentTemplates", {}, "`harnessRef`"),
        (KAGENT_API, HARNESS, "spec.env", [{"name": "A", "credentialRef": {}}], "EgressPolicy"),
        (KAGENT_API, "assistant", "spec.template", {"inline": {"tools": [bind("a", "b")]}}, "`subAgent`"),
    ],
)
def test_field_of_the_other_api(
    tmp_path: Path, api: str, name: str, field: str, value: Any, equivalent: str
) -> None:
    assert run("init", "--api-version", api, cwd=tmp_path).status == 0
    project = Project(tmp_path)
    project.edit(name, field, value)
    hint = project.refuse()["hint"]
    assert (KAGENT_API if api == PROPOSAL_API else PROPOSAL_API) in hint
    assert equivalent in hint


def test_kagents_controller_cannot_start_from_the_proposal(tmp_path: Path) -> None:
    assert run("init", "--target", "kagent/v1", "--api-version", PROPOSAL_API, cwd=tmp_path).status == 2
    assert not tree(tmp_path)


@pytest.mark.parametrize("kind", ["SandboxTemplate", "ModelProviderConfig", "ScheduledRun"])
def test_kind_that_needs_kagents_controller_gets_a_warning(project: Project, kind: str) -> None:
    project.add(KAGENT_API, kind, "extra", spec={})
    assert project.refuse("--strict")["field"] == "kind"
    project.render()


def test_request_for_our_image_says_that_it_has_no_shell(project: Project) -> None:
    project.edit(HARNESS, "spec.workload", None)
    assert "no shell" in project.refuse()["hint"]
    (project.root / "kagent-render.yaml").unlink()
    assert "no shell" in run("init", cwd=project.root).err


def test_kind_that_the_proposal_lacks_gets_a_warning(project: Project) -> None:
    project.add(PROPOSAL_API, "BaseContext", "extra", spec={})
    assert project.severities("kind") == ["warning"]


@pytest.mark.parametrize(("name", "severities"), [("kagent-api", ["warning"]), ("tickets", [])])
def test_binding_of_kagents_own_server(project: Project, name: str, severities: list[str]) -> None:
    server = {"description": "Tools.", "url": "http://kagent-controller.kagent.svc.cluster.local:8083/mcp"}
    project.add(PROPOSAL_API, "RemoteMCPServer", name, spec=server)
    project.edit(REVIEWER, "spec.tools", [{"mcp": {"server": SERVER | {"name": name}, "tools": ["find"]}}])
    assert project.severities("spec.tools[0].mcp.server.name") == severities


def test_template_without_a_harness_gets_a_warning(project: Project) -> None:
    project.edit(COORDINATOR, "spec.harnesses", None)
    assert project.severities("metadata.name") == ["warning"]


def test_hint_names_the_namespace_that_has_the_template(project: Project) -> None:
    project.edit(RESEARCHER, "spec.harnesses", None)
    project.edit(RESEARCHER, "metadata.namespace", "other")
    assert "namespace `other`" in project.refuse()["hint"]


def test_isolation_is_not_suggested_for_an_agent_with_its_own_sandbox(project: Project) -> None:
    project.edit(REVIEWER, "spec.systemPrompt", "x" * 270_000)
    assert "Dedicated" not in project.refuse()["hint"]
