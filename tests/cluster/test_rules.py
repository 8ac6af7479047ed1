"""A real API server and the renderer report each rule violation at the same field."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Any

import pytest

from kagent_render.manifests.decoding import KIND_VERSIONS
from tests.api_server import ApiResponse, ApiServer
from tests.cluster.definitions import CRDS, shipped_crd
from tests.cluster.violations import VALID, VIOLATIONS, Violation
from tests.render.manifests.manifests import decode_value, manifest

pytestmark = pytest.mark.server


def _validate_with_both(
    server: ApiServer, version: str, kind: str, spec: dict[str, Any]
) -> tuple[ApiResponse, set[str]]:
    """Return the server's response and the fields that the renderer rejects."""
    subject = manifest(version, kind, spec)
    response = server.create(subject)
    _, diagnostics = decode_value(copy.deepcopy(subject))
    return response, {str(diagnostic.field) for diagnostic in diagnostics if diagnostic.is_error}


@pytest.mark.parametrize(("version", "kind"), VALID)
def test_base_specs_are_valid(server_with_crds: ApiServer, version: str, kind: str) -> None:
    response, found = _validate_with_both(server_with_crds, version, kind, VALID[version, kind])
    assert not response.refused, response.message
    assert found == set()


@pytest.mark.parametrize(
    ("subject", "violation"), VIOLATIONS, ids=lambda value: getattr(value, "at", None) or " ".join(value)
)
def test_violation_is_reported_at_one_field(
    server_with_crds: ApiServer, subject: tuple[str, str], violation: Violation
) -> None:
    response, found = _validate_with_both(server_with_crds, *subject, violation.spec(VALID[subject]))
    assert response.refused
    assert found == {violation.field}
    unknown = response.status == 400
    assert violation.server_field in (response.message if unknown else response.fields)
    assert unknown or len(response.fields) == 1, response.message


def _messages(schema: dict[str, Any]) -> Iterator[str]:
    for rule in schema.get("x-kubernetes-validations", ()):
        yield rule["message"]
    nested = [*schema.get("properties", {}).values(), schema.get("items"), schema.get("additionalProperties")]
    for found in nested:
        if isinstance(found, dict):
            yield from _messages(found)


def test_every_cel_rule_has_a_test_case(server_with_crds: ApiServer) -> None:
    responses = {
        (subject, _validate_with_both(server_with_crds, *subject, violation.spec(VALID[subject]))[0].message)
        for subject, violation in VIOLATIONS
    }
    for kind in CRDS:
        for listed in shipped_crd(kind)["spec"]["versions"]:
            spec = listed["schema"]["openAPIV3Schema"]["properties"]["spec"]
            messages = [message for subject, message in responses if subject == (listed["name"], kind)]
            untested = {rule for rule in _messages(spec) if not any(rule in text for text in messages)}
            assert untested == set()


@pytest.mark.parametrize("name", ["my-plugin", "1plugin", "x" * 57])
def test_rejects_invalid_plugin_name(server_with_crds: ApiServer, name: str) -> None:
    subject = manifest("v1alpha1", "AgentPlugin", VALID["v1alpha1", "AgentPlugin"])
    subject["metadata"]["name"] = name
    assert "an AgentPlugin name must" in server_with_crds.create(subject).message


def test_every_version_has_a_valid_spec() -> None:
    supported = {
        (version.rpartition("/")[2], kind)
        for version, kind in KIND_VERSIONS
        if kind in CRDS and not version.startswith("api.kagent.dev/")
    }
    assert set(VALID) == supported
