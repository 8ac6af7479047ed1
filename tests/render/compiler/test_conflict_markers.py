"""Conflict markers in what an agent gets are an error, although Git knows of no conflict."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from tests.render.shop import Shop
from tests.support import find_program

CONFLICT = "Refund at most\n<<<<<<< HEAD\n20 dollars.\n=======\n30 dollars.\n>>>>>>> 1a2b3c4 (Raise it)\n"
HEADING = "Refunds\n=======\n\nWrite `<<<<<<< HEAD` to nobody.\n"
FRONT_MATTER = "---\nname: refunds\ndescription: Pays money back.\n---\n"
OLD_API = "kagent.dev/v1alpha2"


def write(shop: Shop, path: str, text: str) -> None:
    (shop.root / path).parent.mkdir(parents=True, exist_ok=True)
    (shop.root / path).write_bytes(text.encode())


def inline(shop: Shop, text: str) -> None:
    shop.inline["systemPrompt"] = text


def sub_agent(shop: Shop, text: str) -> None:
    shop.add_template("aide", systemPrompt=text)
    shop.inline["tools"] = [
        {"subAgent": {"name": "aide", "description": "d", "templateRef": {"name": "aide"}}}
    ]


def config_map(shop: Shop, text: str) -> None:
    shop.add("ConfigMap", "texts", prompt=text, unused=CONFLICT)
    del shop.inline["systemPrompt"]
    shop.inline["systemPromptFrom"] = {"name": "texts", "key": "prompt"}


def generated(shop: Shop, text: str) -> None:
    find_program("kustomize")
    config_map(shop, text)
    del shop.objects["ConfigMap-texts"]
    generator = {"name": "texts", "namespace": "shop", "files": ["prompt=prompt.md"]}
    kustomization = {"configMapGenerator": [generator], "generatorOptions": {"disableNameSuffixHash": True}}
    write(shop, "texts/kustomization.yaml", yaml.safe_dump(kustomization))
    write(shop, "texts/prompt.md", text)


def included(shop: Shop, text: str) -> None:
    shop.add("ConfigMap", "texts", prompt=text, unused=CONFLICT)
    shop.inline["systemPrompt"] = 'Rules: {{ include "texts/prompt" }}'
    shop.inline["promptTemplate"] = {"dataSources": [{"name": "texts"}]}


def v0_agent(shop: Shop, **prompt: object) -> None:
    shop.objects.clear()
    shop.config["target"] = "kagent/v0"
    shop.add("ModelConfig", "model", OLD_API, model="gpt", apiKeySecret="llm", apiKeySecretKey="key")
    shop.add("Agent", "clerk", OLD_API, type="Declarative", declarative={"modelConfig": "model", **prompt})


def v0_inline(shop: Shop, text: str) -> None:
    v0_agent(shop, systemMessage=text)


def v0_config_map(shop: Shop, text: str) -> None:
    v0_agent(shop, systemMessageFrom={"type": "ConfigMap", "name": "texts", "key": "prompt"})
    shop.add("ConfigMap", "texts", prompt=text, unused=CONFLICT)


def v0_included(shop: Shop, text: str) -> None:
    sources = {"dataSources": [{"kind": "ConfigMap", "name": "texts"}]}
    v0_agent(shop, systemMessage='{{ include "texts/prompt" }}', promptTemplate=sources)
    shop.add("ConfigMap", "texts", prompt=text, unused=CONFLICT)


def skill(shop: Shop, text: str) -> None:
    write(shop, "refunds/SKILL.md", FRONT_MATTER + text)
    shop.inline["skills"] = [{"name": "refunds", "source": {"path": "refunds"}}]


def plugin(shop: Shop, text: str) -> None:
    schema = "https://agent-plugins.org/schemas/1.0.0/plugin.schema.json"
    write(shop, "desk/plugin.json", json.dumps({"$schema": schema, "name": "desk"}))
    write(shop, "desk/skills/refunds/SKILL.md", FRONT_MATTER)
    write(shop, "desk/skills/refunds/references/limits.md", text)
    write(shop, "desk/skills/unused/SKILL.md", FRONT_MATTER.replace("refunds", "unused") + CONFLICT)
    shop.inline["plugins"] = [{"source": {"path": "desk"}, "skills": ["refunds"]}]


PLACES: dict[Callable[[Shop, str], None], tuple[str, str]] = {
    inline: ("Agent-clerk.yaml", "spec.template.inline.systemPrompt"),
    sub_agent: ("AgentTemplate-aide.yaml", "spec.systemPrompt"),
    config_map: ("ConfigMap-texts.yaml", "data.prompt"),
    generated: ("texts/prompt.md", "data.prompt"),
    included: ("ConfigMap-texts.yaml", "data.prompt"),
    v0_inline: ("Agent-clerk.yaml", "spec.declarative.systemMessage"),
    v0_config_map: ("ConfigMap-texts.yaml", "data.prompt"),
    v0_included: ("ConfigMap-texts.yaml", "data.prompt"),
    skill: ("Agent-clerk.yaml", "spec.template.inline.skills[0].name"),
    plugin: ("Agent-clerk.yaml", "spec.template.inline.plugins[0].skills[0]"),
}
"""The ways in which a text reaches an agent, each with the file and the field that the error points at."""
PLACE_PARAMETERS = [
    pytest.param(place, marks=pytest.mark.oracle) if place is generated else place for place in PLACES
]


def list_markers(shop: Shop) -> list[tuple[str, str]]:
    result = shop.run("render", "--offline", "-o", "json")
    found = [problem for problem in result.json["diagnostics"] if problem["reason"] == "ConflictMarkers"]
    assert result.errors == found
    return [(problem["source"]["path"], problem["field"]) for problem in found]


@pytest.mark.parametrize("place", PLACE_PARAMETERS)
def test_markers_are_an_error_that_can_be_accepted(
    tmp_path: Path, place: Callable[[Shop, str], None]
) -> None:
    shop = Shop(tmp_path)
    place(shop, CONFLICT)
    assert list_markers(shop) == [PLACES[place]]
    refused = shop.run("render", "--offline")
    assert (refused.status, (tmp_path / "rendered").exists()) == (1, False)
    (entry,) = [line for line in refused.err.splitlines() if "EXPLAIN WHY" in line]
    shop.config["accept"] = yaml.safe_load(entry.replace("EXPLAIN WHY", "It teaches Git."))
    assert shop.run("render", "--offline", "--strict").status == 0


@pytest.mark.parametrize("place", PLACE_PARAMETERS)
def test_heading_and_unused_text_are_no_conflict(tmp_path: Path, place: Callable[[Shop, str], None]) -> None:
    shop = Shop(tmp_path)
    place(shop, HEADING)
    shop.add("ConfigMap", "unrelated", text=CONFLICT)
    assert list_markers(shop) == []


def test_variable_of_a_v0_agent_is_not_a_prompt(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    variable = {"name": "SAMPLE", "valueFrom": {"configMapKeyRef": {"name": "texts", "key": "sample"}}}
    v0_agent(shop, systemMessage="Help.", deployment={"env": [variable]})
    shop.add("ConfigMap", "texts", sample=CONFLICT)
    assert list_markers(shop) == []


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (CONFLICT.replace("\n", "\r\n"), 2),
        ("<<<<<<< ours\nHelp.\n", 1),
        ("Help.\n\n>>>>>>> theirs", 3),
        ("Help.\n<<<<<<<<<< HEAD\n", 2),  # The attribute `conflict-marker-size` makes them longer.
    ],
)
def test_any_marker_is_reported_with_its_line(tmp_path: Path, text: str, line: int) -> None:
    shop = Shop(tmp_path)
    inline(shop, text)
    (error,) = shop.run("render", "-o", "json").errors
    assert error["reason"] == "ConflictMarkers"
    assert f"line {line}," in error["message"]
