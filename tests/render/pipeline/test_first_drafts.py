"""Following the hints takes a first draft to a lock, and never loses what its author wrote."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.compiler.controller.v0.agents import compile_v0_agents
from kagent_render.manifests.decoding import KIND_VERSIONS, decode_document
from kagent_render.manifests.outline import format_outline, has_structure
from kagent_render.manifests.shape import FieldShape, get_shape
from tests.render.shop import Shop
from tests.render.team import edit
from tests.running import run
from tests.sample_manifests import documents, format_manifest, reasons_and_fields
from tests.support import find_program

PROPOSAL = "kagent.dev/v1alpha2"


def check(kind: str, fields: str, version: str = PROPOSAL) -> list[Diagnostic]:
    (document,) = documents(format_manifest(version, kind, "writer", f"{{{fields}}}"))
    return decode_document(document).diagnostics


def check_template(fields: str) -> list[Diagnostic]:
    return check("AgentTemplate", f"modelConfig: {{name: model}}, {fields}")


@pytest.mark.parametrize(
    "prompt",
    ["./a.md", '"prompts/a.txt\\n"', "'@A.MD'", "'file://a.md'", "$(cat a.md)", "!include a.md", "../prompt"],
)
def test_prompt_that_is_a_file_name_is_reported(prompt: str) -> None:
    found = check_template(f"systemPrompt: {prompt}")
    assert reasons_and_fields(found) == [("PromptIsFileName", "spec.systemPrompt")]


@pytest.mark.parametrize("prompt", ["Help.", "Follow README.md", "Node.js", """'{{ include "a/b.md" }}'"""])
def test_short_prompt_gets_no_warning(prompt: str) -> None:
    assert check_template(f"systemPrompt: {prompt}, promptTemplate: {{}}") == []


@pytest.mark.parametrize(
    "field",
    [
        "systemPromptFile: a.md",
        "instructionsFile: a",
        "instructions: a.md",
        "promptTemplate: a.tmpl",
        "systemPrompt: {file: a.md}",
        "systemPromptFrom: a.md",
        "systemPromptFrom: {path: a.md}",
    ],
)
def test_field_that_names_a_prompt_file_gets_the_recipe(field: str) -> None:
    assert {"configMapGenerator" in str(problem.hint) for problem in check_template(field)} == {True}


@pytest.mark.parametrize("key", ["instructions", "prompt", "system", "promptTemplate"])
def test_prompt_under_another_name_is_moved(key: str) -> None:
    (problem,) = check_template(f"{key}: Be kind.")
    assert "`spec.systemPrompt`" in str(problem.hint)


@pytest.mark.parametrize("key", ["systemMessage", "systemMessageFile"])
def test_recipe_for_kagent_0_has_its_fields(key: str) -> None:
    text = format_manifest(PROPOSAL, "Agent", "writer", f"{{declarative: {{{key}: a.md}}}}")
    (agent,) = compile_v0_agents(documents(text))
    (hint,) = [found.hint for found in agent.diagnostics if found.field == f"spec.declarative.{key}"]
    assert "systemMessageFrom: {type: ConfigMap, name: writer-prompt, key: a.md}" in str(hint)


@pytest.mark.server
@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_recipe_works_as_it_is_printed(tmp_path: Path, target: str) -> None:
    find_program("kustomize")
    shop = Shop(tmp_path)
    shop.config["target"] = target
    (tmp_path / "clerk.md").write_text("Be kind.\n")
    shop.inline["systemPrompt"] = "./clerk.md"
    (error,) = shop.run("render", "--strict", "-o", "json").errors
    reference, generator = map(yaml.safe_load, re.findall(r"`(\w+: [\[{][^`]*)`", error["hint"]))
    del shop.inline["systemPrompt"]
    shop.inline.update(reference)
    (tmp_path / "kustomization.yaml").write_text(yaml.safe_dump(generator))
    assert "Be kind." in yaml.safe_dump(shop.lock())

    edit(tmp_path / "kustomization.yaml", "Hash: true", "Hash: false")
    (error,) = shop.run("render", "--strict", "-o", "json").errors
    assert "disableNameSuffixHash" in error["hint"]
    assert "clerk-prompt-" not in error["hint"]


def test_hints_show_outlines(snapshot: SnapshotAssertion) -> None:
    drafts = {}
    for fields in (
        "tools: [search]",
        "tools: [{mcp: {server: search, tools: [find]}}]",
        "mcpServers: [search]",
        "tools: [{server: search, tools: [find], requireApproval: true}]",
        "tools: [{mcpServer: search, requireApproval: true}]",
        "tools: [{agent: checker}]",
        "subAgents: [checker]",
        "harness: main",
        "harnesses: [main]",
        "skills: [notes]",
        "skills: [{name: notes, source: 'ghcr.io/acme/notes:v1'}]",
        "skills: [{name: notes, image: 'ghcr.io/acme/notes:v1'}]",
        "skills: [{name: notes, git: 'https://example.com/a', path: notes}]",
        "systemPromptRef: {name: a, key: a.md}",
        "systemPromt: Help.",
        "temperature: 1",
        "role: A poet.",
        "systemPrompt: {configMapRef: {name: a, key: b}}",
        "systemPrompt: Help., promptFragments: [rules]",
        "systemPrompt: Help., systemPromptFrom: {name: a, key: b}",
        """systemPrompt: '{{ include "a/b" }}', skills: [{name: a, source: {local: skills/a}}]""",
    ):
        drafts[fields] = check_template(fields)
    for fields in (
        "allowedAgentTemplates: [writer]",
        "allowedAgentTemplates: {}",
        "workload: a",
        "env: {A: b}",
    ):
        drafts[fields] = check("Harness", f"python: {{}}, {fields}")
    drafts["engine: python"] = check("Harness", "engine: python")
    drafts["two mistakes in a Harness"] = check("Harness", "runtime: claude, image: 'ghcr.io/a/b:1'")
    for fields in ("provider: anthropic, apiKeySecret: a", "secretRef: {name: a, key: b}, temperature: 0.2"):
        drafts[fields] = check("ModelConfig", f"model: gpt, {fields}")
    drafts["model: gpt"] = check("AgentTemplate", "model: gpt")
    drafts["tls: true"] = check("ModelConfig", "model: gpt, tls: true")
    drafts["a flat Agent"] = check("Agent", "harness: a, systemPrompt: Help.", "api.kagent.dev/v1alpha3")
    assert {
        draft: [f"{one.field}: {one.hint}" for one in found] for draft, found in drafts.items()
    } == snapshot


def list_objects(node: FieldShape, path: FieldPath) -> Iterator[tuple[FieldPath, FieldShape]]:
    if node.items is not None:
        yield from list_objects(node.items, (*path, 0))
    if node.model is not None:
        if path:
            yield path, node
        for key, child in get_shape(node.model).fields.items():
            yield from list_objects(child, (*path, key))


def test_every_outline_fits_its_schema_and_allows_nothing_by_omission() -> None:
    for kind in KIND_VERSIONS.values():
        for path, node in list_objects(FieldShape(model=kind.model), ()):
            forms = re.findall(r"`(?:-|\w+:) ([^`]*)`", str(format_outline(kind.model, path)))
            assert forms, path
            for form in forms:
                value: Any = yaml.load(form, yaml.CSafeLoader)
                assert has_structure(node, value), form
                assert "selector: {}" not in f"{path[-1]}: {form}".lower()
                assert path[-1] != "mcp" or value["tools"]


def test_missing_harnesses_is_reported_with_the_first_errors(tmp_path: Path) -> None:
    run("init", cwd=tmp_path)
    (tmp_path / "a.yaml").write_text(format_manifest(PROPOSAL, "AgentTemplate", "a", "{modelConfig: a}"))
    found = run("render", "-o", "json", cwd=tmp_path).json["diagnostics"]
    reasons = {problem["reason"] for problem in found if problem["source"]["path"] == "a.yaml"}
    assert reasons == {"InvalidSpec", "TemplateUnused"}


def test_address_in_a_binding_is_moved_to_a_server() -> None:
    found = check_template("tools: [{name: k8s, mcpServer: {url: 'http://k8s.example'}}]")
    assert {"into a RemoteMCPServer" in str(problem.hint) for problem in found} == {True}


def test_container_of_a_harness_is_not_taken_for_its_engine() -> None:
    hints = {problem.field: problem.hint for problem in check("Harness", "container: {image: a}")}
    assert "`workload`" in str(hints["spec.container"])


def test_hint_for_value_from_gives_a_secret_that_can_be_delivered(tmp_path: Path) -> None:
    assert run("init", cwd=tmp_path).status == 0
    harness, draft = tmp_path / "agents/python-runtime.yaml", "valueFrom: {secretKeyRef: {name: a, key: b}}"
    edit(harness, "  python: {}", f"  python: {{}}\n  env: [{{name: GITHUB_TOKEN, {draft}}}]")
    (error,) = run("render", "--offline", "-o", "json", cwd=tmp_path).errors
    advice = error["hint"].split("`")[1]
    blanks = {"NAME": "a", "KEY": "b", "URL": "'https://api.example.com'", "HEADER": "Authorization"}
    edit(harness, draft, re.sub(r"\b[A-Z]+\b", lambda blank: blanks[blank[0]], advice))
    assert run("render", "--offline", "-o", "json", cwd=tmp_path).errors == []
