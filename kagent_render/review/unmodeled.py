"""Compare the fields of a compiled agent's manifests that `facts.py` has no rule for.

The table below is written by hand on purpose. A field that kagent adds, or that a maintainer adds to our
schemas, widens until somebody has decided what it means and listed it here.

Only `spec` is read. A kagent 1.0 agent has no Pod that could inherit its annotations, and the labels and
annotations that the compiler reads show in its facts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import Any, Final

import yaml

from kagent_render.common.formats.document import Document
from kagent_render.manifests.decoding import KIND_VERSIONS
from kagent_render.manifests.objects import is_foreign_agent
from kagent_render.manifests.shape import FieldShape, get_shape
from kagent_render.review import topics
from kagent_render.review.changes import Change
from kagent_render.review.dependencies import describe_edit

# A field without a value is covered with all that it contains. A list has the fields of its items.
_MODELED: Final = """
AgentTemplate: &template
  description:
  systemPrompt:
  systemPromptFrom: {name, key}
  promptTemplate: {dataSources: {name, alias}}
  modelConfig: {name, namespace}
  tools:
    mcp: {server: {kind, name, namespace}, tools, requireApproval}
    subAgent: {name, description, templateRef: {name}}
    agent: {name, description, templateRef: {name}, isolation}
  skills:
    name:
    source: &source {oci, git: {url, commit}, bucket: {s3: {bucket, key, versionId, endpoint, region}}, path}
  plugins: {source: *source, skills}
  outputSchema:
  outputSchemaFrom: {name, key}
  outputSchemaStrict:
  harnesses: {include: {name}}
Agent: {template: {ref: {name}, inline: *template}, harnessRef: {name}, egressPolicyRefs: {name}}
Harness:
  kagent:
    memory: {modelConfigRef: {name, namespace}, ttlDays}
    compaction:
      {compactionInterval, overlapSize, tokenThreshold, eventRetentionSize,
       summarizer: {modelConfigRef: {name, namespace}, promptTemplate}}
  claude: {}
  codex: {}
  byo: {}
  python: {}
  workload: {image, command, args}
  env: {name, value, credentialRef: {name, key, optional}}
  substrate: {workerPoolRef: {name}, snapshotPolicy: {location}}
  allowedAgentTemplates: {selector}
RemoteMCPServer:
  {description, url, protocol, timeout, sseReadTimeout, terminateOnClose, tokenPassthrough,
   headersFrom: {name, value, valueFrom: {type, name, key}},
   allowedNamespaces: {from, selector: {matchLabels, matchExpressions}},
   tls: {disableVerify, caCertSecretRef, caCertSecretKey, disableSystemCAs},
   actorJwt: {audiences, expirationSeconds}}
EgressPolicy:
  destinations:
    origin:
    authentication:
      {header, prefix, secretKeyRef: {name, key, optional}, actorJwt: {audiences, expirationSeconds}}
AgentPlugin: {agentRef, image, imagePullPolicy, targetProfile, config, env: {name, value, valueFrom}}
"""


def compare_unmodeled(before: Sequence[Document], after: Sequence[Document]) -> Iterator[Change]:
    """Yield a change for each of an agent's objects whose unmodeled fields differ."""
    # `v0.py` turns every field of a kagent 0.x agent and its objects into a fact.
    before = [old for old in before if not is_foreign_agent(old.ref.group, old.ref.kind)]
    after = [new for new in after if not is_foreign_agent(new.ref.group, new.ref.kind)]
    if not any(new.ref.kind in ("Agent", "AgentTemplate", "PlatformAgent") for new in after):
        return
    for document in after:
        same_kind = [old for old in before if old.ref.kind == document.ref.kind]
        # An object that was renamed is compared with those that are no longer used.
        earlier = [old for old in same_kind if old.ref == document.ref] or [
            old for old in same_kind if all(old.ref != new.ref for new in after)
        ]
        if any(old.value == document.value for old in earlier):
            continue
        fields, old_fields = _read_unmodeled(document), list(map(_read_unmodeled, earlier)) or [{}]
        if fields not in old_fields and (change := describe_edit(document, old_fields[0], fields)):
            note = "kagent-render does not know what this field does"
            yield replace(change, topic=topics.OTHER, effect=topics.Effect.WIDENS, is_risky=True, note=note)


def _read_unmodeled(document: Document) -> dict[str, Any]:
    spec = _subtract(document.value.get("spec"), _list_modeled(document.ref.api_version, document.ref.kind))
    return {"spec": spec} if spec else {}


@cache
def _list_modeled(api_version: str, kind: str) -> Any:
    table = yaml.load(_MODELED, yaml.CSafeLoader)
    version = KIND_VERSIONS.get((api_version, kind))
    # For the other kinds, `facts.py` makes a fact of every field that passes validation.
    return table.get(kind) or (_describe_shape(FieldShape(model=version.model)) if version else None)


def _describe_shape(field: FieldShape) -> Mapping[str, Any] | None:
    model = (field.items or field).model
    if model is None or get_shape(model).extra:
        return None
    return {name: _describe_shape(child) for name, child in get_shape(model).fields.items()}


def _subtract(value: Any, modeled: Mapping[str, Any] | None) -> Any:
    """Return the parts of `value` that are not in `modeled`, or something empty if there are none."""
    if modeled is None or not isinstance(value, dict | list):
        return None
    if isinstance(value, list):
        # The whole item is kept, so that moving an unknown field to another item is a change.
        return [item for item in value if _subtract(item, modeled)]
    rest = {key: part for key, part in value.items() if key not in modeled}
    for key in value.keys() & modeled.keys():
        if inner := _subtract(value[key], modeled[key]):
            rest[key] = inner
    return rest
