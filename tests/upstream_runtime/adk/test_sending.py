"""Test that the real model clients send their keys in the headers that the adapter binds."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_render.compiler.adapters.python import KEY_HEADERS
from tests.upstream_runtime.adk.environment import run_script

pytestmark = pytest.mark.server

UNTESTED = ("FOUNDRY_API_KEY", "MISTRAL_API_KEY", "OLLAMA_API_KEY")
"""kagent-adk does not support Foundry or Mistral. Ollama Cloud's header is from kagent's source."""


@pytest.fixture(scope="module")
def key_headers(tmp_path_factory: pytest.TempPathFactory) -> Any:
    return run_script("sending.py", "kagent-credential-injected", tmp_path_factory.mktemp("home"))


def test_covers_every_client(key_headers: Any) -> None:
    assert {*key_headers, *UNTESTED} == set(KEY_HEADERS)


@pytest.mark.parametrize("variable", [name for name in KEY_HEADERS if name not in UNTESTED])
def test_key_is_sent_in_bound_header(key_headers: Any, variable: str) -> None:
    (sent,) = key_headers[variable].items()
    assert sent in KEY_HEADERS[variable]
