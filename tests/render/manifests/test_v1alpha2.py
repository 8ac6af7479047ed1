"""Each invalid v1alpha2 Harness or AgentTemplate produces one diagnostic at the right position."""

from __future__ import annotations

import pytest

from tests.render.manifests.manifests import COMMIT, DIGEST, decode_text, yaml_manifest

HARNESS = {
    "a misspelled variant": ("pyhton: {}", "InvalidSpec", "spec", 6),
    "a variant with settings": ("python:\n  debug: true", "UnknownField", "spec.python.debug", 8),
    "a variant that is not an object": ("python: yes", "InvalidSpec", "spec.python", 7),
    "an empty image": ('python: {}\nworkload:\n  image: ""', "InvalidSpec", "spec.workload.image", 9),
    "an image with a truncated digest": (
        "python: {}\nworkload:\n  image: ghcr.io/acme/runtime@sha256:12ab",
        "InvalidSpec",
        "spec.workload.image",
        9,
    ),
    "memory without a unit": (
        "python: {}\nresources:\n  cpu: 2\n  memory: 4096",
        "InvalidSpec",
        "spec.resources.memory",
        10,
    ),
    "memory in an unknown unit": (
        "python: {}\nresources:\n  memory: 4GB",
        "InvalidSpec",
        "spec.resources.memory",
        9,
    ),
    "no CPU": ("python: {}\nresources:\n  cpu: 0", "InvalidSpec", "spec.resources.cpu", 9),
    "a variable set twice": (
        "python: {}\nenv:\n- name: A\n  value: x\n- name: A\n  value: z",
        "InvalidSpec",
        "spec.env[1].name",
        11,
    ),
    "a variable without a name": ("python: {}\nenv:\n- value: x", "InvalidSpec", "spec.env[0].name", 9),
    "a number as a literal": (
        "python: {}\nenv:\n- name: PORT\n  value: 80",
        "InvalidSpec",
        "spec.env[0].value",
        10,
    ),
    "a credential reference without a key": (
        "python: {}\nenv:\n- name: A\n  credentialRef:\n    name: s",
        "InvalidSpec",
        "spec.env[0].credentialRef.key",
        10,
    ),
    "a credential reference without a name": (
        "python: {}\nenv:\n- name: A\n  credentialRef:\n    key: k",
        "InvalidSpec",
        "spec.env[0].credentialRef.name",
        10,
    ),
    "a credential in another namespace": (
        "python: {}\nenv:\n- name: A\n  credentialRef: {name: s, key: k, namespace: other}",
        "CrossNamespaceReference",
        "spec.env[0].credentialRef.namespace",
        10,
    ),
    "a worker pool in another namespace": (
        "python: {}\nsubstrate:\n  workerPoolRef:\n    name: p\n    namespace: other\n"
        "  snapshotPolicy: {location: s3://snapshots}",
        "CrossNamespaceReference",
        "spec.substrate.workerPoolRef.namespace",
        11,
    ),
    "a worker pool without a name": (
        "python: {}\nsubstrate:\n  workerPoolRef: {}\n  snapshotPolicy: {location: s3://snapshots}",
        "InvalidSpec",
        "spec.substrate.workerPoolRef.name",
        9,
    ),
    "a snapshot location with a password": (
        "python: {}\nsubstrate:\n  workerPoolRef: {name: p}\n  snapshotPolicy:\n"
        "    location: s3://user:word@snapshots",
        "InvalidSpec",
        "spec.substrate.snapshotPolicy.location",
        11,
    ),
    "admission without a selector": (
        "python: {}\nallowedAgentTemplates: {}",
        "InvalidSpec",
        "spec.allowedAgentTemplates.selector",
        8,
    ),
    "an unknown selector operator": (
        "python: {}\nallowedAgentTemplates:\n  selector:\n    matchExpressions:\n"
        "    - {key: a, operator: Equals, values: [b]}",
        "InvalidSpec",
        "spec.allowedAgentTemplates.selector.matchExpressions[0].operator",
        11,
    ),
    "In without values": (
        "python: {}\nallowedAgentTemplates:\n  selector:\n    matchExpressions:\n"
        "    - {key: a, operator: In, values: []}",
        "InvalidSpec",
        "spec.allowedAgentTemplates.selector.matchExpressions[0].values",
        11,
    ),
    "Exists with values": (
        "python: {}\nallowedAgentTemplates:\n  selector:\n    matchExpressions:\n"
        "    - key: a\n      operator: Exists\n      values: [b]",
        "InvalidSpec",
        "spec.allowedAgentTemplates.selector.matchExpressions[0].values",
        13,
    ),
    "an invalid selector label": (
        "python: {}\nallowedAgentTemplates:\n  selector:\n    matchLabels:\n      team: a b",
        "InvalidSpec",
        "spec.allowedAgentTemplates.selector.matchLabels.team",
        11,
    ),
    "a selector label that is not a string": (
        "python: {}\nallowedAgentTemplates:\n  selector:\n    matchLabels:\n      team: 7",
        "InvalidSpec",
        "spec.allowedAgentTemplates.selector.matchLabels.team",
        11,
    ),
}

S3 = "bucket: b, key: k, versionId: v"


def source(text: str) -> str:
    """Build a template spec with one plugin source, which starts on line 10."""
    indented = "\n".join("    " + line for line in text.splitlines())
    return f"modelConfig: {{name: m}}\nplugins:\n- source:\n{indented}\n  skills: [review]"


TEMPLATE = {
    "a model without a name": ("modelConfig: {}", "InvalidSpec", "spec.modelConfig.name", 7),
    "a model by bare name": ("modelConfig: m", "InvalidSpec", "spec.modelConfig", 7),
    "two prompts": (
        "modelConfig: {name: m}\nsystemPrompt: x\nsystemPromptFrom: {name: c, key: k}",
        "InvalidSpec",
        "spec",
        6,
    ),
    "a prompt reference without a key": (
        "modelConfig: {name: m}\nsystemPromptFrom: {name: c}",
        "InvalidSpec",
        "spec.systemPromptFrom.key",
        8,
    ),
    "a prompt in another namespace": (
        "modelConfig: {name: m}\nsystemPromptFrom: {name: c, key: k, namespace: other}",
        "CrossNamespaceReference",
        "spec.systemPromptFrom.namespace",
        8,
    ),
    "a prompt source in another namespace": (
        "modelConfig: {name: m}\npromptTemplate:\n  dataSources:\n  - {name: c, namespace: other}",
        "CrossNamespaceReference",
        "spec.promptTemplate.dataSources[0].namespace",
        10,
    ),
    "one ConfigMap as two prompt sources": (
        "modelConfig: {name: m}\npromptTemplate:\n  dataSources:\n  - {name: c}\n  - {name: c, alias: d}",
        "InvalidSpec",
        "spec.promptTemplate.dataSources[1].name",
        11,
    ),
    "an empty alias": (
        "modelConfig: {name: m}\npromptTemplate:\n  dataSources:\n  - {name: c, alias: ''}",
        "InvalidSpec",
        "spec.promptTemplate.dataSources[0].alias",
        10,
    ),
    "a misspelled tool": (
        "modelConfig: {name: m}\ntools:\n- mpc: {server: {kind: MCPServer, name: s}, tools: [t]}",
        "InvalidSpec",
        "spec.tools[0]",
        9,
    ),
    "an MCP tool that selects nothing": (
        "modelConfig: {name: m}\ntools:\n- mcp:\n    server: {kind: MCPServer, name: s}\n    tools: []",
        "InvalidSpec",
        "spec.tools[0].mcp.tools",
        11,
    ),
    "an MCP tool selected twice": (
        "modelConfig: {name: m}\ntools:\n- mcp:\n    server: {kind: MCPServer, name: s}\n"
        "    tools:\n    - a\n    - b\n    - a",
        "InvalidSpec",
        "spec.tools[0].mcp.tools[2]",
        14,
    ),
    "a server of another kind": (
        "modelConfig: {name: m}\ntools:\n- mcp: {server: {kind: Service, name: s}, tools: [t]}",
        "InvalidSpec",
        "spec.tools[0].mcp.server.kind",
        9,
    ),
    "a server in another namespace": (
        "modelConfig: {name: m}\ntools:\n"
        "- mcp: {server: {kind: MCPServer, name: s, namespace: other}, tools: [t]}",
        "CrossNamespaceReference",
        "spec.tools[0].mcp.server.namespace",
        9,
    ),
    "an agent with an empty description": (
        "modelConfig: {name: m}\ntools:\n- agent: {name: a, description: '', templateRef: {name: t}}",
        "InvalidSpec",
        "spec.tools[0].agent.description",
        9,
    ),
    "an agent without a template": (
        "modelConfig: {name: m}\ntools:\n- agent: {name: a, description: d}",
        "InvalidSpec",
        "spec.tools[0].agent.templateRef",
        9,
    ),
    "an agent in another namespace": (
        "modelConfig: {name: m}\ntools:\n- agent:\n    name: a\n    description: d\n"
        "    templateRef: {name: t, namespace: other}",
        "CrossNamespaceReference",
        "spec.tools[0].agent.templateRef.namespace",
        12,
    ),
    "an unknown isolation": (
        "modelConfig: {name: m}\ntools:\n"
        "- agent: {name: a, description: d, templateRef: {name: t}, isolation: shared}",
        "InvalidSpec",
        "spec.tools[0].agent.isolation",
        9,
    ),
    "51 tools": (
        "modelConfig: {name: m}\ntools:\n"
        + "- agent: {name: a, description: d, templateRef: {name: t}}\n" * 51,
        "InvalidSpec",
        "spec.tools",
        8,
    ),
    "21 plugins": (
        "modelConfig: {name: m}\nplugins:\n" + f"- {{source: {{oci: 'r/p@{DIGEST}'}}, skills: []}}\n" * 21,
        "InvalidSpec",
        "spec.plugins",
        8,
    ),
    "a plugin without a selection": (
        f"modelConfig: {{name: m}}\nplugins:\n- source: {{oci: 'r/p@{DIGEST}'}}",
        "InvalidSpec",
        "spec.plugins[0].skills",
        9,
    ),
    "a skill selected twice": (
        f"modelConfig: {{name: m}}\nplugins:\n- source: {{oci: 'r/p@{DIGEST}'}}\n  skills: [a, a]",
        "InvalidSpec",
        "spec.plugins[0].skills[1]",
        10,
    ),
    "two skills with the same name": (
        f"modelConfig: {{name: m}}\nskills:\n- {{name: s, source: {{oci: 'r/p@{DIGEST}'}}}}\n"
        f"- {{name: s, source: {{oci: 'r/q@{DIGEST}'}}}}",
        "InvalidSpec",
        "spec.skills[1].name",
        10,
    ),
    "no source": (
        "modelConfig: {name: m}\nplugins:\n- source: {}\n  skills: []",
        "InvalidSpec",
        "spec.plugins[0].source",
        9,
    ),
    "two sources": (
        source(f"oci: r/p@{DIGEST}\ngit: {{url: 'https://h/r', commit: {COMMIT}}}"),
        "InvalidSpec",
        "spec.plugins[0].source",
        9,
    ),
    "a misspelled commit": (
        source(f"git:\n  url: https://h/r\n  comit: {COMMIT}"),
        "UnknownField",
        "spec.plugins[0].source.git.comit",
        12,
    ),
    "a misspelled model": ("modelconfig: {name: m}", "UnknownField", "spec.modelconfig", 7),
    "an image by a short digest": (
        source("oci: ghcr.io/acme/plugin@sha256:12ab"),
        "SourceNotImmutable",
        "spec.plugins[0].source.oci",
        10,
    ),
    "an image with a password": (
        source(f"oci: user:word@ghcr.io/acme/plugin@{DIGEST}"),
        "InvalidSpec",
        "spec.plugins[0].source.oci",
        10,
    ),
    "no commit": (
        source("git:\n  url: https://h/r"),
        "SourceNotImmutable",
        "spec.plugins[0].source.git.commit",
        10,
    ),
    "a null commit": (
        source("git:\n  url: https://h/r\n  commit: null"),
        "SourceNotImmutable",
        "spec.plugins[0].source.git.commit",
        12,
    ),
    "a branch": (
        source("git:\n  url: https://h/r\n  commit: main"),
        "SourceNotImmutable",
        "spec.plugins[0].source.git.commit",
        12,
    ),
    "a tag": (
        source("git:\n  url: https://h/r\n  commit: v1.0.0"),
        "SourceNotImmutable",
        "spec.plugins[0].source.git.commit",
        12,
    ),
    "a commit that YAML reads as a number": (
        source("git:\n  url: https://h/r\n  commit: " + "1" * 40),
        "InvalidSpec",
        "spec.plugins[0].source.git.commit",
        12,
    ),
    "a branch field": (
        source(f"git:\n  url: https://h/r\n  commit: {COMMIT}\n  ref: main"),
        "UnknownField",
        "spec.plugins[0].source.git.ref",
        13,
    ),
    "a Git URL over ssh": (
        source(f"git:\n  url: ssh://git@h/r\n  commit: {COMMIT}"),
        "InvalidSpec",
        "spec.plugins[0].source.git.url",
        11,
    ),
    "a Git URL with a token": (
        source(f"git:\n  url: https://token@h/r\n  commit: {COMMIT}"),
        "InvalidSpec",
        "spec.plugins[0].source.git.url",
        11,
    ),
    "an empty version": (
        source("bucket:\n  s3: {bucket: b, key: k, versionId: ''}"),
        "SourceNotImmutable",
        "spec.plugins[0].source.bucket.s3.versionId",
        11,
    ),
    "the null version": (
        source("bucket:\n  s3: {bucket: b, key: k, versionId: 'null'}"),
        "SourceNotImmutable",
        "spec.plugins[0].source.bucket.s3.versionId",
        11,
    ),
    "an endpoint without a scheme": (
        source(f"bucket:\n  s3: {{{S3}, endpoint: minio.local}}"),
        "InvalidSpec",
        "spec.plugins[0].source.bucket.s3.endpoint",
        11,
    ),
    "an absolute path": (
        source(f"oci: r/p@{DIGEST}\npath: /etc"),
        "InvalidSpec",
        "spec.plugins[0].source.path",
        11,
    ),
    "a path with parent segments": (
        source(f"oci: r/p@{DIGEST}\npath: a/../../b"),
        "InvalidSpec",
        "spec.plugins[0].source.path",
        11,
    ),
    "a path that is too long": (
        source(f"oci: r/p@{DIGEST}\npath: {'a' * 1025}"),
        "InvalidSpec",
        "spec.plugins[0].source.path",
        11,
    ),
    "a Harness included twice": (
        "modelConfig: {name: m}\nharnesses:\n  include:\n  - name: h\n  - name: h",
        "InvalidSpec",
        "spec.harnesses.include[1].name",
        11,
    ),
    "a wildcard": (
        "modelConfig: {name: m}\nharnesses:\n  include:\n  - name: '*'",
        "InvalidSpec",
        "spec.harnesses.include[0].name",
        10,
    ),
    "a Harness by bare name": (
        "modelConfig: {name: m}\nharnesses:\n  include:\n  - h",
        "InvalidSpec",
        "spec.harnesses.include[0]",
        10,
    ),
    "a Harness in another namespace": (
        "modelConfig: {name: m}\nharnesses:\n  include:\n  - {name: h, namespace: other}",
        "CrossNamespaceReference",
        "spec.harnesses.include[0].namespace",
        10,
    ),
    "a Harness selector": (
        "modelConfig: {name: m}\nharnesses:\n  selector: {}",
        "UnknownField",
        "spec.harnesses.selector",
        9,
    ),
    "inheritance, which is deferred": (
        "modelConfig: {name: m}\nbaseContext: {name: b}",
        "UnknownField",
        "spec.baseContext",
        8,
    ),
}


@pytest.mark.parametrize(("spec", "reason", "field", "line"), HARNESS.values(), ids=HARNESS)
def test_rejects_invalid_harness(spec: str, reason: str, field: str, line: int) -> None:
    assert decode_invalid("Harness", spec) == [(reason, field, line)]


@pytest.mark.parametrize(("spec", "reason", "field", "line"), TEMPLATE.values(), ids=TEMPLATE)
def test_rejects_invalid_template(spec: str, reason: str, field: str, line: int) -> None:
    assert decode_invalid("AgentTemplate", spec) == [(reason, field, line)]


def decode_invalid(kind: str, spec: str) -> list[tuple[str, str | None, int | None]]:
    index, diagnostics = decode_text(yaml_manifest("v1alpha2", kind, spec))
    assert index.broken.keys() == {(kind, "team", "subject")}
    assert not index.harnesses
    assert not index.templates
    assert all(diagnostic.object is not None and diagnostic.object.kind == kind for diagnostic in diagnostics)
    return [
        (diagnostic.reason.value, diagnostic.field, diagnostic.source.line if diagnostic.source else None)
        for diagnostic in diagnostics
    ]
