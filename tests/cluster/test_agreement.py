"""Compare validation and defaulting of random specs with a real API server that has the shipped CRDs."""

from __future__ import annotations

import copy
import json
import random
import re
from collections.abc import Callable
from typing import Any, Final

import pytest

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.manifests.decoding import KIND_VERSIONS
from tests.api_server import ApiResponse, ApiServer
from tests.cluster.definitions import CRDS, shipped_crd
from tests.render.manifests.generation import mutate, valid_value
from tests.render.manifests.hub_specs import hub_spec
from tests.render.manifests.manifests import decode_value, manifest

pytestmark = pytest.mark.server

CASES: Final = 400
VERSIONS: Final = [
    (version.rpartition("/")[2], kind)
    for version, kind in KIND_VERSIONS
    if kind in CRDS and not version.startswith("api.kagent.dev/")
]

STRICTER: Final[dict[str, Callable[[Diagnostic], bool]]] = {
    "an invalid matchLabels key, which CEL cannot check within its cost limit": lambda diagnostic: (
        "label key" in diagnostic.message and ".matchLabels" in str(diagnostic.field)
    ),
    "a variable's source that a Pod cannot have": lambda diagnostic: (
        re.fullmatch(r"spec\.env\[\d+\]\.valueFrom\.\w+\.\w+", str(diagnostic.field)) is not None
    ),
}
"""Cases in which the renderer is deliberately stricter than its CRDs."""


def _spec_schema(version: str, kind: str) -> dict[str, Any]:
    listed = shipped_crd(kind)["spec"]["versions"]
    found = next(item for item in listed if item["name"] == version)
    schema: dict[str, Any] = found["schema"]["openAPIV3Schema"]["properties"]["spec"]
    return schema


def _paths_overlap(one: str, other: str) -> bool:
    """Return whether one path contains the other. For duplicates, the server reports the parent entry."""
    plain = [re.sub(r"\[([^\]]*)\]", r".\1", field).strip(".") + "." for field in (one, other)]
    return plain[0].startswith(plain[1]) or plain[1].startswith(plain[0])


def _find_unreported_fields(response: ApiResponse, errors: list[Diagnostic]) -> list[str]:
    """List the fields that the server rejects but the renderer does not."""
    found = [str(error.field) for error in errors]
    unknown = re.findall(r'unknown field "([^"]*)"', response.message)
    return [
        field
        for field in (*response.fields, *unknown)
        if not any(_paths_overlap(field, path) for path in found)
    ]


@pytest.mark.parametrize(("version", "kind"), VERSIONS)
def test_decoding_agrees_with_the_server(server_with_crds: ApiServer, version: str, kind: str) -> None:
    schema = _spec_schema(version, kind)
    rng = random.Random(f"{kind} {version}")
    stored = rejected = 0
    for number in range(CASES):
        spec = valid_value(schema, rng)
        for _ in range(number % 3):
            if spec:
                mutate(spec, schema, rng)
        subject = manifest(version, kind, spec)
        response = server_with_crds.create(subject)
        inventory, diagnostics = decode_value(copy.deepcopy(subject))
        errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
        context = f"{json.dumps(subject)}\n{response.message}\n{errors}"
        if response.refused:
            assert response.status in (400, 422), context
            assert errors, context
            assert not _find_unreported_fields(response, errors), context
            rejected += 1
        elif errors:
            assert all(any(known(diagnostic) for known in STRICTER.values()) for diagnostic in errors), (
                context
            )
        else:
            assert hub_spec(inventory) == response.value["spec"], context
            stored += 1
    assert stored > CASES // 8, "too few of the generated objects are valid"
    assert rejected > CASES // 8, "too few of the generated objects are invalid"
