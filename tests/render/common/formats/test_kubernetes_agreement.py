"""Compare the YAML reader with `sigs.k8s.io/yaml` on generated input and recorded test vectors."""

import base64
import json
import re
import subprocess
from decimal import Decimal
from typing import Any

import pytest

from kagent_render.common.formats.yaml_composer import Composer, open_events, reject_incompatible_syntax
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from tests.render.sources.yaml_texts import TextMaker
from tests.support import TESTS, go_program

TEXTS = 4000

# The reader deliberately rejects some input that yaml.v2 accepts: collections as root keys, ambiguous `?`,
# `:` and tags inside brackets, byte order marks inside the stream, and (in lenient mode) invalid values that
# a later duplicate key would replace.
STRICTER_ERRORS = re.compile(
    r"not be a list or mapping|missing space after|`\?`|part of the tag|`!` tag|byte order mark"
    r"|infinity and NaN|not be null"
)

CASES: list[dict[str, Any]] = json.loads((TESTS / "vectors" / "kubernetes-yaml.json").read_text())


def parse_with_go(texts: list[str], *, lenient: bool) -> list[dict[str, Any]]:
    requests = "\n".join(
        json.dumps({"yaml": base64.b64encode(text.encode()).decode(), "lenient": lenient}) for text in texts
    )
    result = subprocess.run(
        [go_program("kubeyaml")], input=requests, capture_output=True, text=True, check=True
    )
    return [json.loads(line, parse_float=Decimal) for line in result.stdout.split("\n") if line]


def first_document(text: str, *, strict: bool) -> Any:
    """Parse only the first document, as yaml.v2 does."""
    try:
        documents = read_yaml(text.encode(), strict=strict)
    except YAMLInvalidError as error:
        source = text.removeprefix("\ufeff")
        try:
            events = reject_incompatible_syntax(open_events(text.encode()), source)
            first = next(Composer(events, source, strict=strict).documents(), None)
        except Exception:
            raise error from None
        return first.value if first else None
    return documents[0].value if documents else None


def try_parse(text: str, *, strict: bool) -> tuple[Any, str | None]:
    try:
        return first_document(text, strict=strict), None
    except YAMLInvalidError as error:
        return None, error.message


def normalize_numbers(value: Any) -> Any:
    """Convert decimals to int or float in the same way as the reader."""
    if isinstance(value, Decimal):
        return int(value) if value == value.to_integral_value() else float(value)
    if isinstance(value, dict):
        return {key: normalize_numbers(entry) for key, entry in value.items()}
    return [normalize_numbers(item) for item in value] if isinstance(value, list) else value


@pytest.mark.oracle
@pytest.mark.parametrize("lenient", [False, True], ids=["strict", "lenient"])
@pytest.mark.parametrize("seed", [1, 2])
def test_generated_yaml_matches_kubernetes(seed: int, lenient: bool) -> None:
    maker = TextMaker(seed)
    texts = [maker.text() for _ in range(TEXTS)]
    read = 0
    # Go's strict mode rejects a key that overrides a `<<` merge. kubectl and the reader accept it.
    merges = [text for text in texts if "<<" in text]
    merged = dict(zip(merges, parse_with_go(merges, lenient=True), strict=True))
    for text, answer in zip(texts, parse_with_go(texts, lenient=lenient), strict=True):
        value, error = try_parse(text, strict=not lenient)
        response = answer if error else merged.get(text, answer)
        if error is None:
            assert "error" not in response, (text, value, response)
            expected = normalize_numbers(response.get("json"))
            assert json.dumps(value, sort_keys=True) == json.dumps(expected, sort_keys=True), text
            read += 1
        else:
            assert "error" in response or STRICTER_ERRORS.search(error), (text, error, response)
    assert read > TEXTS // 4


def select_vectors(rejected: bool) -> list[Any]:
    return [pytest.param(case, id=case["name"]) for case in CASES if ("go_error" in case) is rejected]


@pytest.mark.parametrize("case", select_vectors(rejected=False))
def test_valid_vector_matches_kubernetes(case: dict[str, Any]) -> None:
    documents = read_yaml(case["yaml"].encode())
    value = documents[0].value if documents else None
    assert json.dumps(value, sort_keys=True) == json.dumps(case["json"], sort_keys=True)


@pytest.mark.parametrize("case", select_vectors(rejected=True))
def test_invalid_vector_is_rejected_with_position(case: dict[str, Any]) -> None:
    with pytest.raises(YAMLInvalidError) as caught:
        read_yaml(case["yaml"].encode())
    lines = case["yaml"].split("\n")
    assert 1 <= caught.value.line <= len(lines)
    assert 1 <= caught.value.column <= len(lines[caught.value.line - 1]) + 1


def test_large_integer_is_not_rounded() -> None:
    assert read_yaml(b"12345678901234567890")[0].value == Decimal("12345678901234567890")
