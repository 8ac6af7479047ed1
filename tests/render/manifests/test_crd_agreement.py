"""Compare validation and defaulting with Kubernetes' own validator, using the upstream CRDs.

Upstream has no CRDs for the proposal's Harness and AgentTemplate. Those of `kagent.dev/v1alpha3` have nearly
the same fields, so we compare our `v1alpha2` with them, and list the differences.
"""

from __future__ import annotations

import copy
import json
import random
import re
from typing import TYPE_CHECKING, Any, Final

import pytest
import yaml

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.schemas.base import NoUserinfo, NoUserinfoInImage
from kagent_render.manifests.schemas.kagent_dev.agenttemplate import (
    INVALID_BUCKET_MESSAGE,
    INVALID_REGION_MESSAGE,
)
from tests.oracle_crd import CrdOracle
from tests.render.manifests.generation import mutate, valid_value
from tests.render.manifests.manifests import decode_value, manifest
from tests.support import upstream_crd

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kagent_render.common.diagnostics.model import Diagnostic
from tests.render.manifests.hub_specs import hub_spec

pytestmark = pytest.mark.oracle

CASES: Final = 600
KINDS: Final = {
    "Harness v1alpha3": ("kagent.dev_harnesses.yaml", "v1alpha3", "Harness"),
    "AgentTemplate v1alpha3": ("kagent.dev_agenttemplates.yaml", "v1alpha3", "AgentTemplate"),
    "ModelConfig v1alpha2": ("kagent.dev_modelconfigs.yaml", "v1alpha2", "ModelConfig"),
    "RemoteMCPServer v1alpha2": ("kagent.dev_remotemcpservers.yaml", "v1alpha2", "RemoteMCPServer"),
    "AgentPlugin v1alpha1": (
        "kube-agents-0.71/kubeagents.x-k8s.io_agentplugins.yaml",
        "v1alpha1",
        "AgentPlugin",
    ),
}

STRICTER: Final[dict[str, Callable[[Diagnostic], bool]]] = {
    "user information in a URL": lambda diagnostic: (
        diagnostic.message in (NoUserinfo.message, NoUserinfoInImage.message)
    ),
    "the null version of an S3 object": lambda diagnostic: (
        diagnostic.reason is Reason.SOURCE_NOT_IMMUTABLE and str(diagnostic.field).endswith(".versionId")
    ),
    "a bucket or region that cannot be part of a host name": lambda diagnostic: (
        diagnostic.message in (INVALID_BUCKET_MESSAGE, INVALID_REGION_MESSAGE)
    ),
    "a selector that the controller cannot evaluate": lambda diagnostic: str(diagnostic.field).startswith(
        "spec.allowedAgentTemplates.selector"
    ),
    "a plugin without a list of skills, which the proposal requires": lambda diagnostic: (
        str(diagnostic.field).startswith("spec.plugins[")
        and "`skills`" in diagnostic.message
        and "required" in diagnostic.message
    ),
    "a model without a name": lambda diagnostic: diagnostic.field == "spec.model",
    "a malformed duration": lambda diagnostic: diagnostic.field in ("spec.timeout", "spec.sseReadTimeout"),
    "a variable whose source a pod cannot have": lambda diagnostic: (
        re.fullmatch(r"spec\.env\[\d+\]\.valueFrom(\.\w+\.\w+)?", str(diagnostic.field)) is not None
    ),
    "a variable whose name a pod cannot have": lambda diagnostic: "printable ASCII" in diagnostic.message,
    "an integer that cannot be hashed": lambda diagnostic: (
        "beyond 2^53" in diagnostic.message or "9007199254740991" in diagnostic.message
    ),
}
"""Cases in which the renderer is deliberately stricter than the upstream schema."""

OPTIONAL_IN_PROPOSAL: Final = re.compile(
    r"spec\.(workload|workload\.image|substrate|substrate\.snapshotPolicy|\S+\.s3\.endpoint)"
    r": FieldValueRequired"
)
"""Matches the API server's error for a missing field whose default we take from `kagent-render.yaml`."""


def rename_runtime(spec: dict[str, Any]) -> dict[str, Any]:
    """Give a Harness's `kagent` field the name that it has in the proposal."""
    return {"python" if key == "kagent" else key: value for key, value in spec.items()}


@pytest.fixture(scope="module")
def oracle() -> Iterator[CrdOracle]:
    with CrdOracle() as running:
        yield running


def spec_schema(crd: str, version: str) -> dict[str, Any]:
    text = upstream_crd(crd).read_text()
    versions = yaml.load(text, yaml.CSafeLoader)["spec"]["versions"]
    schema = next(item["schema"]["openAPIV3Schema"] for item in versions if item["name"] == version)
    return {**schema["properties"]["spec"]}


@pytest.mark.parametrize(("crd", "version", "kind"), KINDS.values(), ids=KINDS)
def test_decoding_agrees_with_the_api_server(oracle: CrdOracle, crd: str, version: str, kind: str) -> None:
    schema = spec_schema(crd, version)
    rng = random.Random(f"{kind} {version}")
    our_version = "v1alpha2" if version == "v1alpha3" else version
    stored = rejected = 0
    for number in range(CASES):
        spec = valid_value(schema, rng)
        for _ in range(number % 3):
            if spec:
                mutate(spec, schema, rng)
        subject = manifest(version, kind, spec)
        index, diagnostics = decode_value(manifest(our_version, kind, rename_runtime(copy.deepcopy(spec))))
        errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
        verdict = oracle.validate(crd, version, subject)
        context = f"{json.dumps(subject)}\n{verdict}\n{errors}"
        # The API server skips its CEL rules once a required field is missing, so this verdict is incomplete.
        if verdict.errors and all(map(OPTIONAL_IN_PROPOSAL.match, verdict.errors)):
            continue
        if verdict.refused:
            assert errors, context
            rejected += 1
        elif errors:
            assert all(any(known(diagnostic) for known in STRICTER.values()) for diagnostic in errors), (
                context
            )
        else:
            assert hub_spec(index) == rename_runtime(verdict.defaulted["spec"]), context
            stored += 1
    assert stored > CASES // 8, "too few of the generated objects are valid"
    assert rejected > CASES // 8, "too few of the generated objects are invalid"
