"""A copy of a Secret in `.kagent/external/` must not have its values."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.git_repositories import commit_all, git
from tests.render.gitops.branches import isolate_git
from tests.render.shop import Shop

VALUE = "bWFkZS11cC10dWxpcA=="
APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
COPY = ".kagent/external/llm.yaml"


def secret(annotations: dict[str, str] | None = None, **fields: Any) -> dict[str, Any]:
    metadata = {"namespace": "shop", "name": "llm", "annotations": annotations}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, **fields}


def dump(*objects: Any) -> bytes:
    return yaml.safe_dump_all(objects).encode()


def save(shop: Shop, data: bytes, path: str = COPY) -> None:
    (shop.root / path).parent.mkdir(parents=True, exist_ok=True)
    (shop.root / path).write_bytes(data)


FILLED, EMPTY = secret(data={"key": VALUE}), secret(data={"key": ""})
REFUSED = {
    "data": (dump(FILLED), "data"),
    "string data": (dump(secret(stringData={"key": "Schl\xfcssel"})), "stringData"),
    "number": (dump(secret(stringData={"key": 0})), "stringData"),
    "annotation": (dump(secret({APPLIED: json.dumps(FILLED)})), f"metadata.annotations[{APPLIED}]"),
    "second document": (dump({"kind": "Note"}, None, FILLED), "data"),
    "list": (dump({"apiVersion": "v1", "kind": "List", "items": [FILLED]}), "data"),
    "byte order mark": (dump(FILLED).decode().encode("utf-8-sig"), "data"),
    "UTF-16": (dump(FILLED).decode().encode("utf-16"), None),
    "appended": (dump(FILLED) + dump(EMPTY), None),
}


@pytest.mark.parametrize(("data", "field"), REFUSED.values(), ids=REFUSED)
def test_value_is_refused_and_not_shown(tmp_path: Path, data: bytes, field: str | None) -> None:
    shop = Shop(tmp_path)
    save(shop, data)
    result = shop.run("render", "-o", "json")
    (error,) = result.errors
    assert (error["reason"], error["source"]["path"], error["field"]) == ("SecretValueSaved", COPY, field)
    assert VALUE not in result.out + shop.run("render", "--verbose").err


def test_value_in_json_is_refused(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    save(shop, json.dumps(FILLED).encode(), ".kagent/external/shop/llm.json")
    assert shop.errors() == [("SecretValueSaved", "data")]


@pytest.mark.parametrize("value", ["", None, "ENC[AES256_GCM,data:AA==,iv:AA==,tag:AA==,type:str]"])
def test_empty_or_encrypted_value_passes(tmp_path: Path, value: str | None) -> None:
    shop = Shop(tmp_path)
    save(shop, dump(secret({"owner": "shop"}, data={"key": value})))
    assert shop.errors() == []


def test_other_kinds_and_other_directories_are_left_alone(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    save(shop, dump(FILLED), "secrets/llm.yaml")
    save(shop, dump(secret(kind="ConfigMap", data={"note": "No Secret."})))
    save(shop, b"apiKeySecret: [", ".kagent/external/draft.yaml")
    assert shop.errors() == []


def test_hook_refuses_what_is_staged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    isolate_git(monkeypatch)
    shop = Shop(tmp_path)
    shop.lock()
    commit_all(tmp_path)
    save(shop, dump(FILLED))
    git(tmp_path, "add", "--all")
    save(shop, dump(EMPTY))
    result = shop.run("render", "--staged", "--exit-code", "-o", "json")
    assert (result.status, [error["reason"] for error in result.errors]) == (1, ["SecretValueSaved"])
