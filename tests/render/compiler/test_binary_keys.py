"""Text that an agent reads from a ConfigMap's `binaryData` is an error, and never falls back to `data`."""

from __future__ import annotations

import base64
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from tests.render.shop import SERVER, KagentShop, Shop, sub_agent
from tests.support import find_program

OLD_API = "kagent.dev/v1alpha2"
WINDOWS_TEXT = "Zahle höchstens 50 €.".encode("cp1252")
INCLUDE = 'Rules: {{ include "texts/prompt" }}'
KEY = {"name": "texts", "key": "prompt"}


def whole(shop: Shop) -> str:
    del shop.inline["systemPrompt"]
    shop.inline["systemPromptFrom"] = KEY
    return "spec.template.inline.systemPromptFrom.key"


def included(shop: Shop) -> str:
    shop.inline.update(systemPrompt=INCLUDE, promptTemplate={"dataSources": [{"name": "texts"}]})
    return "spec.template.inline.promptTemplate.dataSources[0].name"


def of_sub_agent(shop: Shop) -> str:
    shop.add_template("aide", systemPromptFrom=KEY)
    shop.inline["tools"] = [sub_agent("aide")]
    return "spec.systemPromptFrom.key"


def header(shop: Shop) -> str:
    shop.server["headersFrom"] = [{"name": "X-Team", "valueFrom": {"type": "ConfigMap", **KEY}}]
    shop.inline["tools"] = [{"mcp": {"server": SERVER}}]
    return "spec.headersFrom[0].valueFrom.key"


def use_v0(shop: Shop, **prompt: object) -> None:
    shop.objects.clear()
    shop.config["target"] = "kagent/v0"
    shop.add("ModelConfig", "model", OLD_API, model="gpt", apiKeySecret="llm", apiKeySecretKey="key")
    shop.add("Agent", "clerk", OLD_API, type="Declarative", declarative={"modelConfig": "model", **prompt})


def v0_whole(shop: Shop) -> str:
    use_v0(shop, systemMessageFrom={"type": "ConfigMap", **KEY})
    return "spec.declarative.systemMessageFrom.name"


def v0_included(shop: Shop) -> str:
    sources = [{"kind": "ConfigMap", "name": "texts"}]
    use_v0(shop, systemMessage=INCLUDE, promptTemplate={"dataSources": sources})
    return "spec.declarative.promptTemplate.dataSources[0].name"


def add_texts(shop: Shop, binary_key: str, **data: str) -> None:
    shop.add("ConfigMap", "texts", **data)
    shop.objects["ConfigMap-texts"]["binaryData"] = {binary_key: base64.b64encode(WINDOWS_TEXT).decode()}


@pytest.mark.parametrize("data", [{}, {"prompt": "The base's text."}], ids=["alone", "beside-data"])
@pytest.mark.parametrize("use", [whole, included, of_sub_agent, header, v0_whole, v0_included])
def test_used_key_is_an_error(tmp_path: Path, use: Callable[[Shop], str], data: dict[str, str]) -> None:
    shop = KagentShop(tmp_path)
    field = use(shop)
    add_texts(shop, "prompt", **data)
    (error,) = shop.run("render", "-o", "json").errors
    assert (error["reason"], error["field"]) == ("ConfigMapKeyNotFound", field)
    assert "as UTF-8" in error["hint"]
    assert not list(tmp_path.rglob("revision.lock.yaml"))


@pytest.mark.parametrize("use", [whole, included, v0_whole, v0_included])
def test_unused_key_is_no_error(tmp_path: Path, use: Callable[[Shop], str]) -> None:
    shop = KagentShop(tmp_path)
    use(shop)
    add_texts(shop, "logo", prompt="Be kind.")
    assert shop.errors() == []


@pytest.mark.oracle
def test_overlay_in_a_windows_encoding_does_not_get_the_prompt_of_its_base(tmp_path: Path) -> None:
    find_program("kustomize")
    shop = Shop(tmp_path)
    field = whole(shop)
    generator = {"name": "texts", "namespace": "shop", "files": ["prompt=prompt.md"]}
    base = {"configMapGenerator": [generator], "generatorOptions": {"disableNameSuffixHash": True}}
    overlay = {"resources": ["../base"], "configMapGenerator": [generator | {"behavior": "merge"}]}
    for name, kustomization, text in (("base", base, b"Pay."), ("staging", overlay, WINDOWS_TEXT)):
        (tmp_path / name).mkdir()
        (tmp_path / name / "kustomization.yaml").write_text(yaml.safe_dump(kustomization))
        (tmp_path / name / "prompt.md").write_bytes(text)
    assert shop.errors() == [("ConfigMapKeyNotFound", field)]
