"""Tests for building system prompts from inline text and ConfigMaps."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.compiler.resolve.prompts import Prompt, compose_prompt, tool_names
from kagent_render.manifests.hub import (
    AgentBinding,
    AgentTemplate,
    ConfigMap,
    ConfigMapKeyRef,
    Isolation,
    McpBinding,
    ObjectKey,
    PromptSource,
)
from kagent_render.manifests.index import ObjectIndex
from tests.sample_manifests import build_manifest

TOOLS = (
    McpBinding(ObjectKey("RemoteMCPServer", "team", "k8s"), ("get", "list")),
    AgentBinding("logs", "Reads logs.", "log-reader", Isolation.SHARED),
    McpBinding(ObjectKey("RemoteMCPServer", "team", "prom"), ("query", "get")),
)


class FixedLocator:
    def locate(self, field: FieldPath) -> tuple[int, int]:
        return 7, 3

    def locate_literal(self, field: FieldPath) -> tuple[int, int] | None:
        return None


def document(kind: str, name: str) -> Document:
    return Document("agent.yaml", build_manifest("kagent.dev/v1alpha2", kind, name), FixedLocator())


def agent(
    prompt: str | ConfigMapKeyRef, *sources: PromptSource, templated: bool = True, description: str = "Helps."
) -> AgentTemplate:
    source = document("AgentTemplate", "helper")
    return AgentTemplate(
        ref=source.ref,
        spec={},
        document=source,
        labels={},
        description=description,
        model_config=ObjectKey("ModelConfig", "team", "model"),
        system_prompt=prompt,
        prompt_sources=sources if templated else None,
        tools=TOOLS,
        skills=(),
        plugins=(),
        harnesses=None,
    )


def config_map(name: str, data: Mapping[str, str], binary: frozenset[str] = frozenset()) -> ConfigMap:
    source = document("ConfigMap", name)
    return ConfigMap(ref=source.ref, spec={}, document=source, data=data, binary=binary)


MAPS = {
    "prompts": config_map("prompts", {"safety": "Never {{.X}}.", "style": "Be brief."}, frozenset({"logo"})),
    "more": config_map("more", {"safety": "Also.", "tone": "Kind.", "own": "Dear {{.AgentTemplateName}}"}),
    "alone": config_map("alone", {"a": "A"}),
}


def compose(template: AgentTemplate) -> Prompt:
    prompt = compose_prompt(template, ObjectIndex().with_objects(MAPS.values()))
    assert isinstance(prompt, Prompt), prompt
    return prompt


def diagnostics(template: AgentTemplate) -> list[tuple[Reason, str | None, str]]:
    found = compose_prompt(template, ObjectIndex().with_objects(MAPS.values()))
    assert not isinstance(found, Prompt)
    return [(diagnostic.reason, diagnostic.field, diagnostic.message) for diagnostic in found]


def single_error(template: AgentTemplate) -> Diagnostic:
    found = compose_prompt(template, ObjectIndex().with_objects(MAPS.values()))
    assert not isinstance(found, Prompt)
    assert len(found) == 1
    return found[0]


def test_plain_prompt_is_not_rendered() -> None:
    text = "{{ not a template }} {{"
    assert compose(agent(text, templated=False)) == Prompt(text, used=())


def test_empty_prompt_template_enables_rendering() -> None:
    assert compose(agent("{{.AgentTemplateName}}")) == Prompt("helper", used=())


def test_context_fields() -> None:
    text = "{{.AgentTemplateName}} {{.AgentTemplateNamespace}} {{.Description}} {{.ToolNames}}"
    assert compose(agent(text)).text == "helper team Helps. [get list query get]"


def test_tool_names_in_declaration_order() -> None:
    assert tool_names(agent("")) == ("get", "list", "query", "get")
    bare = dataclasses.replace(agent("{{range .ToolNames}}{{else}}none{{end}}"), tools=TOOLS[1:2])
    assert tool_names(bare) == ()
    assert compose(bare).text == "none"


def test_include_by_config_map_name() -> None:
    prompt = compose(agent('{{include "prompts/safety"}}', PromptSource("prompts")))
    assert prompt == Prompt("Never {{.X}}.", used=(("prompts", "safety"),))


def test_alias_replaces_name() -> None:
    source = PromptSource("prompts", "p")
    assert compose(agent('{{include "p/style"}}', source)).used == (("prompts", "style"),)
    diagnostic = single_error(agent('{{include "prompts/style"}}', source))
    assert diagnostic.reason is Reason.PROMPT_RENDER_FAILED
    assert "`p/style`" in diagnostic.message


def test_records_only_included_keys() -> None:
    text = '{{if false}}{{include "prompts/safety"}}{{end}}{{$unused := include "more/tone"}}'
    prompt = compose(agent(text, PromptSource("prompts"), PromptSource("more")))
    assert prompt.used == (("more", "tone"),)


def test_prompt_from_config_map() -> None:
    reference = ConfigMapKeyRef("more", "own")
    assert compose(agent(reference)) == Prompt("Dear helper", used=(("more", "own"),))
    passed = compose(agent(reference, templated=False))
    assert passed == Prompt("Dear {{.AgentTemplateName}}", used=(("more", "own"),))


def test_used_keys_are_sorted_and_unique() -> None:
    maps = {**MAPS, "more": config_map("more", {"own": '{{include "more/own"}}{{include "alone/a"}}'})}
    template = agent(ConfigMapKeyRef("more", "own"), PromptSource("more"), PromptSource("alone"))
    prompt = compose_prompt(template, ObjectIndex().with_objects(maps.values()))
    assert isinstance(prompt, Prompt)
    assert prompt.used == (("alone", "a"), ("more", "own"))


def test_sources_can_share_alias_if_keys_differ() -> None:
    template = agent(
        '{{include "p/a"}}{{include "p/style"}}', PromptSource("alone", "p"), PromptSource("prompts", "p")
    )
    assert compose(template).text == "ABe brief."


@pytest.mark.parametrize(
    ("sources", "field"),
    [
        (
            (PromptSource("prompts", "p"), PromptSource("more", "p")),
            "spec.promptTemplate.dataSources[1].alias",
        ),
        (
            (PromptSource("more", "prompts"), PromptSource("alone"), PromptSource("prompts")),
            "spec.promptTemplate.dataSources[2].name",
        ),
        ((PromptSource("prompts"), PromptSource("prompts")), "spec.promptTemplate.dataSources[1].name"),
    ],
    ids=["alias", "name", "twice"],
)
def test_rejects_duplicate_include_path(
    sources: tuple[PromptSource, ...], field: str, snapshot: SnapshotAssertion
) -> None:
    diagnostic = single_error(agent("x", *sources))
    assert (diagnostic.reason, diagnostic.field) == (Reason.DUPLICATE_PROMPT_SOURCE, field)
    assert diagnostic.message == snapshot


@pytest.mark.parametrize(
    ("template", "reason", "field"),
    [
        (agent(ConfigMapKeyRef("gone", "k")), Reason.CONFIG_MAP_NOT_FOUND, "spec.systemPromptFrom.name"),
        (
            agent(ConfigMapKeyRef("prompts", "stile")),
            Reason.CONFIG_MAP_KEY_NOT_FOUND,
            "spec.systemPromptFrom.key",
        ),
        (
            agent(ConfigMapKeyRef("prompts", "logo")),
            Reason.CONFIG_MAP_KEY_NOT_FOUND,
            "spec.systemPromptFrom.key",
        ),
        (
            agent("x", PromptSource("alone"), PromptSource("gone", "g")),
            Reason.CONFIG_MAP_NOT_FOUND,
            "spec.promptTemplate.dataSources[1].name",
        ),
        (agent("a\n{{upper .Description}}"), Reason.PROMPT_TEMPLATE_INVALID, "spec.systemPrompt"),
        (agent("a\n\n {{.SkillNames}}"), Reason.PROMPT_RENDER_FAILED, "spec.systemPrompt"),
        (
            agent('{{include "alone/b"}}', PromptSource("alone")),
            Reason.PROMPT_RENDER_FAILED,
            "spec.systemPrompt",
        ),
        (
            agent(ConfigMapKeyRef("prompts", "safety")),
            Reason.PROMPT_RENDER_FAILED,
            "spec.systemPromptFrom.key",
        ),
    ],
)
def test_reports_error_at_field(
    template: AgentTemplate, reason: Reason, field: str, snapshot: SnapshotAssertion
) -> None:
    diagnostic = single_error(template)
    assert (diagnostic.reason, diagnostic.field) == (reason, field)
    assert diagnostic.message == snapshot


def test_reports_all_missing_config_maps_before_rendering() -> None:
    template = agent(ConfigMapKeyRef("gone", "k"), PromptSource("lost"), PromptSource("alone"))
    assert [(reason, field) for reason, field, _ in diagnostics(template)] == [
        (Reason.CONFIG_MAP_NOT_FOUND, "spec.systemPromptFrom.name"),
        (Reason.CONFIG_MAP_NOT_FOUND, "spec.promptTemplate.dataSources[0].name"),
    ]
    broken = agent("{{if}}", PromptSource("lost"))
    assert [reason for reason, _, _ in diagnostics(broken)] == [Reason.CONFIG_MAP_NOT_FOUND]


def test_missing_key_position_and_hints() -> None:
    diagnostic = single_error(agent(ConfigMapKeyRef("prompts", "stile")))
    assert diagnostic.hint == "did you mean `style`?"
    assert str(diagnostic.object) == "AgentTemplate/helper"
    assert str(diagnostic.source) == "agent.yaml:7:3"
    assert single_error(agent(ConfigMapKeyRef("alone", "zzz"))).hint == "add `zzz` to ConfigMap `alone`"
    assert "as UTF-8" in str(single_error(agent(ConfigMapKeyRef("prompts", "logo"))).hint)


def test_plain_prompt_does_not_read_sources() -> None:
    requested: list[str] = []

    assert isinstance(
        compose_prompt(agent("x", PromptSource("gone"), templated=False), ObjectIndex()), Prompt
    )
    assert requested == []
