"""Every field in the CRDs of kagent's releases is in our schemas, or is listed here with a reason."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, Final

import pytest
import yaml

from kagent_render.manifests.decoding import KIND_VERSIONS
from kagent_render.manifests.hub import KAGENT_V1
from kagent_render.manifests.shape import FieldShape, get_shape
from kagent_render.manifests.v0_fields import SPEC_FIELDS
from tests.support import upstream_crd

pytestmark = pytest.mark.oracle

RELEASES: Final = {"1.1.1": KAGENT_V1, "1.0.3": KAGENT_V1, "0.10.8": "kagent.dev/v1alpha2"}

NOT_MODELLED: Final = {
    "SandboxTemplate": "no agent's lock has it, so any change of it stops the gate",
    "ModelProviderConfig": "no agent's lock has it, so any change of it stops the gate",
    "AgentHarness": "its lock copies it whole, and every line is a setting",
    "ModelConfig.azureOpenAI.azureAdToken": "it is a credential in clear text, which kagent 1.1 removes",
    "AgentTemplate.tools[].mcp.server.apiGroup": "the CRD has it only to refuse it",
    "Agent.template.inline.tools[].mcp.server.apiGroup": "the CRD has it only to refuse it",
}
"""The kinds and fields that our schemas lack on purpose."""


@cache
def load_specs(release: str) -> dict[str, Any]:
    """Return the schema of each kind's `spec`, in the API version of a release."""
    specs = {}
    for path in upstream_crd(f"kagent-{release}").glob("*.yaml"):
        definition = yaml.load(path.read_text(), yaml.CSafeLoader)["spec"]
        for version in definition["versions"]:
            if f"{definition['group']}/{version['name']}" == RELEASES[release]:
                specs[definition["names"]["kind"]] = version["schema"]["openAPIV3Schema"]["properties"][
                    "spec"
                ]
    return specs


def compare_model(schema: Any, shape: FieldShape, path: str) -> Iterator[tuple[str, str]]:
    """Yield `missing` or `invented` with the path of each field or value that only one side has."""
    if shape.free_form:
        return
    if shape.choices:
        for value in set(schema.get("enum", ())) - set(shape.choices):
            yield "missing", f"{path}={value}"
    if "items" in schema:
        yield from compare_model(schema["items"], shape.items or FieldShape(), f"{path}[]")
    theirs = schema.get("properties", {})
    ours = get_shape(shape.model).fields if shape.model else {}
    for name in ours.keys() - theirs.keys():
        yield "invented", f"{path}.{name}"
    for name, child in theirs.items():
        if name in ours:
            yield from compare_model(child, ours[name], f"{path}.{name}")
        else:
            yield "missing", f"{path}.{name}"


def compare_table(schema: Any, table: Any, path: str) -> Iterator[tuple[str, str]]:
    """Do the same for an agent of kagent 0.x, whose lock copies whatever lies below a field of the table."""
    if isinstance(table, list):
        table = table[0]
    if not isinstance(table, Mapping):
        return
    for name, child in schema.get("items", schema).get("properties", {}).items():
        if name in table:
            yield from compare_table(child, table[name], f"{path}.{name}")
        else:
            yield "missing", f"{path}.{name}"


def list_differences(release: str, wanted: str) -> set[str]:
    differences: list[tuple[str, str]] = []
    for kind, schema in load_specs(release).items():
        key = RELEASES[release], kind
        if key in KIND_VERSIONS:
            differences += compare_model(schema, FieldShape(model=KIND_VERSIONS[key].model), kind)
        elif key in SPEC_FIELDS:
            differences += compare_table(schema, SPEC_FIELDS[key], kind)
        else:
            differences.append(("missing", kind))
    return {path for difference, path in differences if difference == wanted}


@pytest.mark.parametrize("release", RELEASES)
def test_every_field_is_modelled_or_has_a_reason(release: str) -> None:
    assert {"Agent", "ModelConfig", "RemoteMCPServer"} <= load_specs(release).keys()
    assert list_differences(release, "missing") - NOT_MODELLED.keys() == set()


def test_every_reason_is_still_needed() -> None:
    missing = {path for release in RELEASES for path in list_differences(release, "missing")}
    assert NOT_MODELLED.keys() - missing == set()


def test_we_have_no_field_that_the_newest_release_lacks() -> None:
    assert list_differences("1.1.1", "invented") == set()
