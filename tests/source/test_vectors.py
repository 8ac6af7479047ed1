import json
from decimal import Decimal
from typing import Any

import pytest

from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from tests.support import TESTS

CASES: list[dict[str, Any]] = json.loads((TESTS / "vectors" / "kubernetes-yaml.json").read_text())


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
