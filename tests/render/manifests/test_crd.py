"""The shipped CRDs match upstream, apart from the differences listed here."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

import pytest
import yaml

from tests.cluster.definitions import CRDS, shipped_crd
from tests.support import upstream_crd

UPSTREAM_FILES: Final = {
    "Harness": "kagent.dev_harnesses.yaml",
    "AgentTemplate": "kagent.dev_agenttemplates.yaml",
    "AgentPlugin": "kube-agents-0.71/kubeagents.x-k8s.io_agentplugins.yaml",
}
_SELECTOR: Final = r"allowedAgentTemplates\.selector"
_SOURCE: Final = r"(plugins|skills)\[\]\.source"

DIFFERENCES: Final = {
    "the command that an actor needs in order to boot": (r"workload\.(command|args)(\[\])? \w+",),
    "the limits of a sandbox, which kagent 1.1 also gives to the Harness": (r"resources\S* \S+",),
    "the proposal's own fields, which upstream renamed, dropped or made mandatory": (
        r" (required|x-kubernetes-validations)",
        r"(kagent|python) type",
        r"(substrate|workload|plugins\[\]) required",
        r"harnesses\S* \S+",
        rf"{_SOURCE}\.bucket\.s3 required",
        r"tools\[\]\.mcp\.(requireApproval type|server\.kind enum)",
    ),
    "where the egress gateway sends a Harness's Secret": (
        r"env\[\]\.credentialRef\.(url|header|prefix) \w+",
        r"env\[\]\.credentialRef x-kubernetes-validations",
    ),
    # Stricter than upstream, because these objects could not be rendered.
    "a selector that no controller can evaluate": (
        rf"{_SELECTOR}\.matchLabels\{{\}} (maxLength|pattern)",
        rf"{_SELECTOR}\.matchExpressions\[\]\.key (maxLength|pattern)",
        rf"{_SELECTOR}\.matchExpressions\[\]\.operator enum",
        rf"{_SELECTOR}\.matchExpressions\[\]\.values\[\] (maxLength|pattern)",
        rf"{_SELECTOR}\.matchExpressions\[\] x-kubernetes-validations",
    ),
    "credentials in URLs, and the length limit that the CEL rule needs": (
        r"substrate\.snapshotPolicy\.location (maxLength|x-kubernetes-validations)",
        rf"{_SOURCE}\.(git\.url|bucket\.s3\.endpoint) (maxLength|x-kubernetes-validations)",
        r"image (maxLength|x-kubernetes-validations)",
    ),
    "a bucket or a region that is a URL or an ARN": (rf"{_SOURCE}\.bucket\.s3\.(bucket|region) pattern",),
    "the null version of an S3 object": (rf"{_SOURCE}\.bucket\.s3\.versionId x-kubernetes-validations",),
    "variables that are invalid in a pod, and the list limit that the CEL rules need": (
        r"env\[\]\.name pattern",
        r"env\[\]\.valueFrom x-kubernetes-validations",
        r"env\[\] x-kubernetes-validations",
        r"env maxItems",
    ),
    # Equivalent rules that are written differently.
    "the path rule is attached to the field instead of its parent": (
        rf"{_SOURCE}\.path x-kubernetes-validations",
        rf"{_SOURCE} x-kubernetes-validations",
    ),
    "exactly-one rules are always written as a sum": (
        r"tools\[\] x-kubernetes-validations",
        r"env\[\] x-kubernetes-validations",
    ),
    "a pattern or enum already excludes the empty string": (
        rf"{_SOURCE}\.git\.url minLength",
        r"tools\[\]\.mcp\.server\.kind minLength",
    ),
}
"""Intentional differences by reason, as patterns that match `<field> <keyword>`."""


def _load_upstream(kind: str) -> dict[str, Any]:
    found: dict[str, Any] = yaml.load(upstream_crd(UPSTREAM_FILES[kind]).read_text(), yaml.CSafeLoader)
    return found


def _schemas(definition: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {
        version["name"]: version["schema"]["openAPIV3Schema"] for version in definition["spec"]["versions"]
    }


def _keywords(schema: dict[str, Any], path: str = "") -> Iterator[tuple[str, Any]]:
    """Flatten a schema to `<field> <keyword>` entries, without descriptions and messages."""
    for key, value in schema.items():
        match key:
            case "properties":
                for name, nested in value.items():
                    yield from _keywords(nested, f"{path}.{name}" if path else name)
            case "items":
                yield from _keywords(value, f"{path}[]")
            case "additionalProperties":
                yield from _keywords(value, f"{path}{{}}")
            case "x-kubernetes-validations":
                yield f"{path} {key}", {re.sub(r"\s+", " ", rule["rule"]) for rule in value}
            case "enum" | "required":
                yield f"{path} {key}", set(value)
            case "description":
                pass
            case _:
                yield f"{path} {key}", value


def _find_differences(kind: str, part: str) -> set[str]:
    upstream, shipped = _schemas(_load_upstream(kind)), _schemas(shipped_crd(kind))
    differing = set()
    # Upstream published the proposal's kinds under another version, so the names of the versions may differ.
    for schema, ours in zip(upstream.values(), shipped.values(), strict=True):
        reference = dict(_keywords(schema["properties"][part]))
        actual = dict(_keywords(ours["properties"][part]))
        differing |= {
            key for key in reference.keys() | actual.keys() if reference.get(key) != actual.get(key)
        }
    return differing


@pytest.mark.parametrize("kind", UPSTREAM_FILES)
@pytest.mark.oracle
def test_spec_has_only_listed_differences(kind: str) -> None:
    patterns = [pattern for group in DIFFERENCES.values() for pattern in group]
    unlisted = [
        key for key in _find_differences(kind, "spec") if not any(re.fullmatch(p, key) for p in patterns)
    ]
    assert unlisted == []


@pytest.mark.oracle
def test_no_listed_difference_is_obsolete() -> None:
    differing = {key for kind in UPSTREAM_FILES for key in _find_differences(kind, "spec")}
    patterns = [pattern for group in DIFFERENCES.values() for pattern in group]
    assert [p for p in patterns if not any(re.fullmatch(p, key) for key in differing)] == []


@pytest.mark.parametrize("kind", UPSTREAM_FILES)
@pytest.mark.oracle
def test_status_matches_upstream(kind: str) -> None:
    assert _find_differences(kind, "status") == set()


@pytest.mark.parametrize("kind", UPSTREAM_FILES)
@pytest.mark.oracle
def test_names_and_columns_match_upstream(kind: str) -> None:
    reference, shipped = _load_upstream(kind), shipped_crd(kind)
    assert shipped["metadata"]["name"] == reference["metadata"]["name"]
    for key in ("group", "names", "scope"):
        assert shipped["spec"][key] == reference["spec"][key]
    (upstream,), actual = reference["spec"]["versions"], shipped["spec"]["versions"][0]
    for key in ("served", "storage", "subresources", "additionalPrinterColumns"):
        assert actual[key] == upstream[key]
    expected, given = (version["schema"]["openAPIV3Schema"] for version in (upstream, actual))
    assert given.get("required") == expected.get("required")
    rules = [
        [rule["rule"] for rule in root.get("x-kubernetes-validations", ())] for root in (given, expected)
    ]
    assert rules[0] == rules[1]


def _find_undocumented(schema: dict[str, Any], path: str) -> Iterator[str]:
    for name, nested in schema.get("properties", {}).items():
        if "description" not in nested:
            yield f"{path}.{name}"
        yield from _find_undocumented(nested.get("items", nested), f"{path}.{name}")


@pytest.mark.parametrize("kind", CRDS)
def test_every_field_is_described(kind: str) -> None:
    for version, schema in _schemas(shipped_crd(kind)).items():
        missing = [field for field in _find_undocumented(schema, version) if not field.endswith(".metadata")]
        assert missing == []
