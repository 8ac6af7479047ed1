"""Compare config parsing with the real sigs.k8s.io/yaml on generated input."""

from __future__ import annotations

import base64
import json
import re
import subprocess
from decimal import Decimal
from typing import Any

import pytest

from kagent_render.agentplugin.config import ALLOWED_SUBTREES, read_config
from tests.render.sources.yaml_texts import TextMaker
from tests.support import go_program

pytestmark = pytest.mark.oracle

TEXTS = 3000

# Known cases that yaml.v2 accepts and our reader rejects.
KNOWN_REJECTIONS = re.compile(
    r"not be a list or mapping|missing space after|`\?`|part of the tag|`!` tag|byte order mark"
    r"|infinity and NaN|not be null"
)


def run_go_library(texts: list[str]) -> list[dict[str, Any]]:
    """Parse each text with the Go library."""
    requests = "\n".join(
        json.dumps({"yaml": base64.b64encode(text.encode()).decode(), "config": True}) for text in texts
    )
    result = subprocess.run(
        [go_program("kubeyaml")], input=requests, capture_output=True, text=True, check=True
    )
    return [json.loads(line, parse_float=Decimal) for line in result.stdout.split("\n") if line]


def convert_numbers(value: Any) -> Any:
    """Convert Decimals to the int or float that our reader returns."""
    if isinstance(value, Decimal):
        return int(value) if value == value.to_integral_value() else float(value)
    if isinstance(value, dict):
        return {key: convert_numbers(entry) for key, entry in value.items()}
    return [convert_numbers(item) for item in value] if isinstance(value, list) else value


@pytest.mark.parametrize("seed", [11, 12])
def test_parsing_matches_go(seed: int) -> None:
    maker = TextMaker(seed)
    texts = [maker.text() for _ in range(TEXTS // 3)]
    texts += [f"approvals:\n{re.sub('^', '  ', maker.text(), flags=re.MULTILINE)}" for _ in range(TEXTS // 3)]
    texts += [f"platforms: {{a: 1}}\nb: 1\n---\n{maker.text()}" for _ in range(TEXTS // 3)]
    read = 0
    for text, response in zip(texts, run_go_library(texts), strict=True):
        config = read_config(text)
        if config.problem:
            assert "json" not in response or KNOWN_REJECTIONS.search(config.problem), (text, config, response)
            continue
        assert "json" in response, (text, config, response)
        expected = convert_numbers(response["json"]) or {}
        kept = {name: expected[name] for name in ALLOWED_SUBTREES if name in expected}
        assert json.dumps(config.values, sort_keys=True) == json.dumps(kept, sort_keys=True), text
        assert list(config.dropped) == sorted(expected.keys() - kept.keys(), key=str.encode), text
        read += 1
    assert read > TEXTS // 4
