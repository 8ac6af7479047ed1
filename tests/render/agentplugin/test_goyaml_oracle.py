"""Compare config parsing and serialization with the real sigs.k8s.io/yaml on generated input."""

from __future__ import annotations

import base64
import json
import re
import subprocess
from decimal import Decimal
from typing import Any

import pytest

from kagent_render.agentplugin.config import ALLOWED_SUBTREES, read_config
from kagent_render.agentplugin.goyaml import marshal_yaml, natural_order
from kagent_render.common.formats.yaml_reader import read_first_value
from tests.render.agentplugin.config_values import ValueMaker
from tests.render.sources.yaml_texts import TextMaker
from tests.support import go_program

pytestmark = pytest.mark.oracle

TEXTS = 3000
VALUES = 3000

# Known cases that yaml.v2 accepts and our reader rejects.
KNOWN_REJECTIONS = re.compile(
    r"not be a list or mapping|missing space after|`\?`|part of the tag|`!` tag|byte order mark"
    r"|infinity and NaN|not be null"
)

# Known differences in output. yaml.v2 escapes a whole string that starts with U+FEFF, and libyaml indents
# after U+2028 and U+2029. The Go library also turns U+0085 into a space and fails on the UNWRITABLE
# characters. We do not reproduce that data loss.
DIFFERENT_ENCODING = ["\ufeffab c", "\u2028", "x\u2029"]
CHANGED = ["x\x85y"]
UNWRITABLE = ["x\x7fy", "\x80", "\x9f", "\ufffe", "\uffff"]


def run_go_library(texts: list[str]) -> list[dict[str, Any]]:
    """Parse and re-serialize each text with the Go library."""
    requests = "\n".join(
        json.dumps({"yaml": base64.b64encode(text.encode()).decode(), "config": True}) for text in texts
    )
    result = subprocess.run(
        [go_program("kubeyaml")], input=requests, capture_output=True, text=True, check=True
    )
    responses = [json.loads(line, parse_float=Decimal) for line in result.stdout.split("\n") if line]
    for response in responses:
        if "text" in response:
            response["text"] = base64.b64decode(response["text"]).decode()
    return responses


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


@pytest.mark.parametrize("seed", [21, 22])
def test_serialization_matches_go(seed: int) -> None:
    maker = ValueMaker(seed)
    values = [value for value in (maker.config() for _ in range(VALUES)) if is_ordered(value)]
    responses = run_go_library([json.dumps(value, ensure_ascii=False) for value in values])
    assert len(values) > 0.99 * VALUES
    for value, response in zip(values, responses, strict=True):
        assert marshal_yaml(value) == response["text"]


@pytest.mark.parametrize("text", DIFFERENT_ENCODING)
def test_known_encoding_differences_parse_equally(text: str) -> None:
    (response,) = run_go_library([json.dumps({"k": text})])
    ours = marshal_yaml({"k": text})
    assert ours != response["text"]
    assert read_first_value(ours.encode()) == read_first_value(response["text"].encode()) == {"k": text}


@pytest.mark.parametrize("text", CHANGED + UNWRITABLE)
def test_characters_lost_by_go_are_preserved(text: str) -> None:
    (response,) = run_go_library([json.dumps({"k": text})])
    assert ("text" not in response) == (text in UNWRITABLE)
    assert read_first_value(response.get("text", "").encode()) != {"k": text}
    assert read_first_value(marshal_yaml({"k": text}).encode()) == {"k": text}


def is_ordered(value: Any) -> bool:
    """Return whether yaml.v2 sorts the keys consistently. Its order has cycles: `08` < `0b` < `1` < `08`."""
    if isinstance(value, list):
        return all(map(is_ordered, value))
    if not isinstance(value, dict):
        return True
    keys = natural_order(value)
    pairs = ((one, other) for at, one in enumerate(keys) for other in keys[at + 1 :])
    return all(natural_order(pair) == list(pair) for pair in pairs) and all(map(is_ordered, value.values()))
