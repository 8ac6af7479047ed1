"""A lock is not written if it would put a credential into Git, or if Kubernetes could not store it."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from tests.render.shop import SERVER, Shop
from tests.render.tool_pins import create_project, tool, write_pin
from tests.running import run, tree

TOKEN = "q7Zp2LxV9mK4tR8wB3nD6fH1"


@pytest.mark.parametrize("options", [(), ("--keep-going",)])
def test_piped_credential_reaches_no_file(tmp_path: Path, options: tuple[str, ...]) -> None:
    shop = Shop(tmp_path)
    shop.inline["tools"] = [{"mcp": {"server": SERVER, "tools": ["lookup"]}}]
    shop.lock()
    shop.server["headersFrom"] = [{"name": "Authorization", "value": f"Bearer {TOKEN}"}]
    manifests = yaml.safe_dump_all(shop.objects.values()).encode()
    result = run("render", "--offline", "-f", "-", "-o", "json", *options, cwd=tmp_path, stdin=manifests)
    assert {error["reason"] for error in result.errors} == {"CredentialLiteral"}
    assert not any(TOKEN.encode() in content for content in tree(tmp_path).values())


@pytest.mark.parametrize(("text", "expected"), [("<&>", ["RevisionTooLarge"]), ("abc", [])])
def test_lock_is_measured_as_kubernetes_stores_it(tmp_path: Path, text: str, expected: list[str]) -> None:
    create_project(tmp_path)
    write_pin(tmp_path, *(tool(f"page_{number}", text * 1_000) for number in range(100)))
    result = run("render", "--offline", "-o", "json", cwd=tmp_path)
    assert [error["reason"] for error in result.errors] == expected
