"""Test that all the models of a sandbox follow the same rules, whether an agent or the Harness names them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from kagent_render.manifests.annotations import DEDICATED_ANNOTATION
from tests.render.shop import Shop, sub_agent

OLLAMA = {"host": "https://ollama.example.com"}


def add_summarizer(shop: Shop, **spec: Any) -> None:
    shop.add("ModelConfig", "small", model="small", **spec)
    summarizer = {"modelConfigRef": {"name": "small"}}
    shop.harness["kagent"] = {"compaction": {"compactionInterval": 3, "summarizer": summarizer}}


@pytest.mark.parametrize(
    ("target", "fields"), [("ateapi/v1", ["spec.ollama.options.num_ctx"]), ("kagent/v1", [])]
)
def test_summarizer_is_checked_against_the_runtime_that_calls_it(
    tmp_path: Path, target: str, fields: list[str]
) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = target
    add_summarizer(shop, provider="Ollama", ollama={**OLLAMA, "options": {"num_ctx": "32768"}})
    assert [field for _, field in shop.errors()] == fields


def test_dedicated_sandbox_gets_the_summarizer(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    add_summarizer(shop, provider="Ollama", ollama=OLLAMA)
    shop.add_template("aide")
    shop.inline["tools"] = [sub_agent("aide")]
    shop.objects["Agent-clerk"]["metadata"]["annotations"] = {DEDICATED_ANNOTATION: "helper"}
    assert "https://ollama.example.com:443" in shop.lock()["sandboxes"]["/helper"]["reaches"]


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_settings_that_each_model_gets_for_itself_do_not_conflict(tmp_path: Path, target: str) -> None:
    difference = {"deployment": "small", "apiVersion": "2030-01-01", "endpoint": "https://b.example.com"}
    shop = Shop(tmp_path)
    shop.config["target"] = target
    foundry = {"endpoint": "https://a.example.com", "deployment": "large"}
    shop.model.update(provider="Foundry", foundry=foundry)
    add_summarizer(
        shop, provider="Foundry", foundry=foundry | difference, apiKeySecret="llm", apiKeySecretKey="key"
    )
    assert shop.errors() == []
