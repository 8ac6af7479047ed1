"""The names of the fields of a kagent 0.x Agent, so that a misspelled one can be reported.

They are those of kagent 0.10's CRD, with which a test compares them. Each table maps a field to the fields
inside it, or inside its items if it is a list. `None` means that the content is not checked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import as_list, as_mapping

_Table = Mapping[str, Any]


def _fields(unchecked: str = "", /, **checked: _Table) -> dict[str, _Table | None]:
    """Build a table from space-separated names whose content is not checked, and from nested tables."""
    return {**dict.fromkeys(unchecked.split()), **checked}


_REFERENCE: Final = _fields("apiGroup kind name namespace")
_VALUE_SOURCE: Final = _fields("key name type")
_DEPLOYMENT: Final = _fields(
    "affinity annotations deploymentAnnotations envFrom extraContainers imagePullPolicy imagePullSecrets"
    " labels nodeSelector podSecurityContext replicas resources serviceAccountName tolerations volumeMounts"
    " volumes",
    env=_fields("name value valueFrom"),
    securityContext=_fields(
        "allowPrivilegeEscalation appArmorProfile privileged procMount readOnlyRootFilesystem runAsGroup"
        " runAsNonRoot runAsUser seLinuxOptions seccompProfile windowsOptions",
        capabilities=_fields("add drop"),
    ),
    serviceAccountConfig=_fields("annotations labels"),
)
_COMPACTION: Final = _fields(
    "compactionInterval eventRetentionSize overlapSize tokenThreshold",
    summarizer=_fields("modelConfig promptTemplate"),
)
_DECLARATIVE: Final = _fields(
    "executeCodeBlocks modelConfig runtime shareTools stream systemMessage",
    a2aConfig=_fields(skills=_fields("description examples id inputModes name outputModes tags")),
    context=_fields(compaction=_COMPACTION),
    deployment=_DEPLOYMENT | _fields("imageRegistry"),
    memory=_fields("modelConfig ttlDays"),
    promptTemplate=_fields(dataSources=_fields("alias apiGroup kind name")),
    systemMessageFrom=_VALUE_SOURCE,
    tools=_fields(
        "isolateSessions type",
        agent=_REFERENCE,
        headersFrom=_fields("name value", valueFrom=_VALUE_SOURCE),
        mcpServer=_REFERENCE | _fields("allowedHeaders requireApproval toolNames"),
    ),
)

AGENT_FIELDS: Final = _fields(
    "description documentationUrl iconUrl type version",
    allowedNamespaces=_fields("from", selector=_fields("matchExpressions matchLabels")),
    byo=_fields(deployment=_DEPLOYMENT | _fields("args cmd image workingDir")),
    declarative=_DECLARATIVE,
    provider=_fields("organization url"),
    sandbox=_fields(network=_fields("allowedDomains")),
    skills=_fields(
        "gitAuthSecretRef imagePullSecrets insecureSkipVerify refs",
        gitRefs=_fields("name path ref url"),
        initContainer=_fields("env resources"),
        s3Refs=_fields("name region uri"),
    ),
)
"""The `spec` of an Agent in `kagent.dev/v1alpha2`."""

SPEC_FIELDS: Final[Mapping[tuple[str, str], _Table]] = {
    ("kagent.dev/v1alpha1", "Agent"): AGENT_FIELDS | _fields("memory"),  # after `v0.as_v1alpha2`
    ("kagent.dev/v1alpha2", "Agent"): AGENT_FIELDS,
    ("kagent.dev/v1alpha2", "SandboxAgent"): AGENT_FIELDS | _fields("platform substrate"),
}
"""The fields of each API version and kind for which we know them."""


def find_unknown_fields(
    value: object, known: _Table | None, at: FieldPath
) -> Iterator[tuple[FieldPath, _Table]]:
    """Yield the path of each field of `value` that is not `known`, with the fields that are valid there."""
    if known is None:
        return
    for index, item in enumerate(as_list(value)):
        yield from find_unknown_fields(item, known, (*at, index))
    for key, item in as_mapping(value).items():
        if key in known:
            yield from find_unknown_fields(item, known[key], (*at, key))
        else:
            yield (*at, key), known


def list_known_fields(spec_fields: _Table, path: FieldPath) -> _Table:
    """Return the fields that are valid at a path in an Agent's manifest, such as `("spec", "skills")`."""
    table: _Table = {"spec": spec_fields}
    for step in path:
        if isinstance(step, str):
            table = table.get(step) or {}
    return table
