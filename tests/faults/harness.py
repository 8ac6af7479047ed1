"""Invalid Harnesses in both API versions."""

from __future__ import annotations

from typing import Any

from tests.faults.repository import CONFIG, EXTRA, HARNESS, KAGENT_V1, SINGLE, Edit, Fault
from tests.tokens import fake_token

_NAME = "Harness/python-runtime"
_VARIANT = "  python: {}\n"
_DIGEST = "0123456789abcdef" * 4
_IMAGE = f"    image: registry.example.com/agent-runtime@sha256:{_DIGEST}\n"
_ADMISSION = "    selector:\n      matchLabels:\n        example.com/runtime: python\n"


def _fault(field: str, at: str, old: str, new: str, reason: str = "InvalidSpec", **more: Any) -> Fault:
    return Fault(reason, _NAME, field, at, (Edit(HARNESS, old, new),), **more)


def _env(field: str, at: str, entries: str, reason: str = "InvalidSpec", **more: Any) -> Fault:
    return _fault(field, at, _VARIANT, f"{_VARIANT}  env:\n{entries}", reason, **more)


VARIANTS = {
    "no variant": _fault("spec", "spec:", _VARIANT, ""),
    "two variants": _fault("spec", "spec:", _VARIANT, f"{_VARIANT}  claude: {{}}\n"),
    "a misspelled variant": _fault("spec", "spec:", "python: {}", "pyhton: {}"),
    "the variant of the other API version": _fault(
        "spec.kagent", "kagent: {}", "python: {}", "kagent: {}", "UnknownField"
    ),
    "a variant that is not an object": _fault("spec.python", "python: on", "python: {}", "python: on"),
    "a variant with settings": _fault(
        "spec.python.debug", "debug: true", "python: {}", "python: {debug: true}", "UnknownField"
    ),
    "capabilities claimed by the author": _fault(
        "spec.capabilities", "capabilities:", _VARIANT, f"{_VARIANT}  capabilities: {{streaming: true}}\n",
        "UnknownField",
    ),
    "a profiles field": _fault(
        "spec.profiles", "profiles:", _VARIANT, f"{_VARIANT}  profiles: []\n", "UnknownField"
    ),
}  # fmt: skip

WORKLOAD = {
    "an image by tag": _fault(
        "spec.workload.image", "image:", _IMAGE, "    image: registry.example.com/agent-runtime:1.0\n",
    ),
    "an image with a truncated digest": _fault("spec.workload.image", "image:", _DIGEST, "0" * 63),
    "an image with an upper-case digest": _fault("spec.workload.image", "image:", _DIGEST, "A" * 64),
    "no image anywhere": _fault(
        "spec.workload.image", "spec:", f"  workload:\n{_IMAGE}", ""
    ),
    "an image pull policy, which no target has": _fault(
        "spec.workload.imagePullPolicy", "imagePullPolicy:", _IMAGE, f"{_IMAGE}    imagePullPolicy: Always\n",
        "UnknownField",
    ),
    "no worker pool anywhere": Fault(
        "InvalidSpec", _NAME, "spec.substrate.workerPoolRef.name", "spec:",
        (Edit(CONFIG, "    workerPool: shared-pool\n", ""),), file=HARNESS,
    ),
    "a worker pool without a name": _fault(
        "spec.substrate.workerPoolRef.name", "workerPoolRef:", _VARIANT,
        f"{_VARIANT}  substrate:\n    workerPoolRef: {{}}\n    snapshotPolicy: {{location: s3://a/b}}\n",
    ),
    "a snapshot location with a space": _fault(
        "spec.substrate.snapshotPolicy.location", "location:", _VARIANT,
        f"{_VARIANT}  substrate:\n    workerPoolRef: {{name: pool}}\n"
        "    snapshotPolicy: {location: s3://a/b c}\n",
    ),
    "a snapshot location with a password": _fault(
        "spec.substrate.snapshotPolicy.location", "location:", _VARIANT,
        f"{_VARIANT}  substrate:\n    workerPoolRef: {{name: pool}}\n"
        "    snapshotPolicy: {location: 'https://user:hunter2@store/b'}\n",
    ),
    "a worker pool in another namespace": _fault(
        "spec.substrate.workerPoolRef.namespace", "namespace: other", _VARIANT,
        f"{_VARIANT}  substrate:\n    workerPoolRef: {{name: pool, namespace: other}}\n"
        "    snapshotPolicy: {location: s3://a/b}\n",
        "CrossNamespaceReference",
    ),
}  # fmt: skip

ENVIRONMENT = {
    "a variable with neither literal nor reference": _env("spec.env[0]", "name: MODE", "  - name: MODE\n"),
    "a variable with both literal and reference": _env(
        "spec.env[0]", "name: MODE",
        "  - name: MODE\n    value: fast\n    credentialRef: {name: settings, key: mode}\n",
    ),
    "a variable twice": _env(
        "spec.env[1].name", "name: MODE\n    value: slow",
        "  - name: MODE\n    value: fast\n  - name: MODE\n    value: slow\n",
    ),
    "a number as a literal": _env(
        "spec.env[0].value", "value: 3", "  - name: RETRIES\n    value: 3\n"
    ),
    "a variable without a name": _env("spec.env[0].name", "value: fast", "  - value: fast\n"),
    "a credential reference without a key": _env(
        "spec.env[0].credentialRef.key", "credentialRef:",
        "  - name: MODE\n    credentialRef: {name: settings}\n",
    ),
    "a credential in another namespace": _env(
        "spec.env[0].credentialRef.namespace", "namespace: other",
        "  - name: MODE\n    credentialRef: {name: settings, key: mode, namespace: other}\n",
        "CrossNamespaceReference",
    ),
    "valueFrom instead of credentialRef": _env(
        "spec.env[0].valueFrom", "valueFrom:",
        "  - name: MODE\n    valueFrom: {secretKeyRef: {name: settings, key: mode}}\n", "UnknownField",
    ),
    "a variable that every runtime sets": _env(
        "spec.env[0].name", "name: PORT", "  - name: PORT\n    value: '8080'\n", "ReservedEnvName"
    ),
    "the variable that holds the configuration": _env(
        "spec.env[0].name", "name: KAGENT_CONFIG_JSON",
        "  - name: KAGENT_CONFIG_JSON\n    value: '{}'\n", "ReservedEnvName",
    ),
    "the variable that names the tools server": _env(
        "spec.env[0].name", "name: KAGENT_TOOLS_URL",
        "  - name: KAGENT_TOOLS_URL\n    value: 'http://elsewhere'\n", "ReservedEnvName",
    ),
    "a variable with `=` in its name": _env(
        "spec.env[0].name", "name: A=B", "  - name: A=B\n    value: x\n", "NameInvalid"
    ),
    "one variable too many": _env(
        "spec.env[19].name", "name: V19",
        "".join(f"  - name: V{number}\n    value: x\n" for number in range(20)),
        "EnvLimitExceeded", base=SINGLE,
    ),
    "a value that is one character too long": _env(
        "spec.env[0].value", "value: x", f"  - name: LONG\n    value: {'x' * 32_769}\n",
        "EnvValueTooLong", base=SINGLE,
    ),
    "a literal that is a credential, under --strict": _env(
        "spec.env[0].value", "value: own_",
        f"  - name: GITHUB_TOKEN\n    value: {fake_token('own_', 36)}\n",
        "CredentialLiteral", base=SINGLE, args=("--strict",),
    ),
}  # fmt: skip

ADMISSION = {
    "admission without a selector": _fault(
        "spec.allowedAgentTemplates.selector", "allowedAgentTemplates:",
        f"  allowedAgentTemplates:\n{_ADMISSION}", "  allowedAgentTemplates: {}\n",
    ),
    "an unknown operator": _fault(
        "spec.allowedAgentTemplates.selector.matchExpressions[0].operator", "operator: Equals", _ADMISSION,
        "    selector:\n      matchExpressions:\n      - {key: a, operator: Equals, values: [b]}\n",
    ),
    "an operator without its values": _fault(
        "spec.allowedAgentTemplates.selector.matchExpressions[0].values", "{key: a", _ADMISSION,
        "    selector:\n      matchExpressions:\n      - {key: a, operator: In}\n",
    ),
    "an operator with values that it does not take": _fault(
        "spec.allowedAgentTemplates.selector.matchExpressions[0].values", "values: [b]", _ADMISSION,
        "    selector:\n      matchExpressions:\n      - {key: a, operator: Exists, values: [b]}\n",
    ),
    "an invalid label value": _fault(
        "spec.allowedAgentTemplates.selector.matchLabels[example.com/runtime]", "example.com/runtime:",
        "example.com/runtime: python", "example.com/runtime: 'any python'",
    ),
    "a label value that is a number": _fault(
        "spec.allowedAgentTemplates.selector.matchLabels[example.com/runtime]", "example.com/runtime:",
        "example.com/runtime: python", "example.com/runtime: 3",
    ),
    "templates admitted from other namespaces": _fault(
        "spec.allowedAgentTemplates.namespaces", "namespaces:", "  allowedAgentTemplates:\n",
        "  allowedAgentTemplates:\n    namespaces: {from: All}\n", "UnknownField",
    ),
    "no admission": Fault(
        "NotAdmitted", "AgentTemplate/incident-researcher", "metadata.labels", "labels:",
        (Edit(HARNESS, f"  allowedAgentTemplates:\n{_ADMISSION}", ""),), SINGLE, file=EXTRA,
    ),
}  # fmt: skip

IN_KAGENT_V1 = {
    "kagent 1.0: the variant of the other API version": _fault(
        "spec.python", "python: {}", "kagent: {}", "python: {}", "UnknownField", base=KAGENT_V1
    ),
    "kagent 1.0: no substrate": _fault(
        "spec.substrate", "spec:",
        "  substrate:\n    workerPoolRef:\n      name: pool\n    snapshotPolicy:\n"
        "      location: s3://snapshots/team\n",
        "", base=KAGENT_V1,
    ),
    "kagent 1.0: no snapshot policy": _fault(
        "spec.substrate.snapshotPolicy", "substrate:",
        "    snapshotPolicy:\n      location: s3://snapshots/team\n", "", base=KAGENT_V1,
    ),
}  # fmt: skip

CASES = VARIANTS | WORKLOAD | ENVIRONMENT | ADMISSION | IN_KAGENT_V1
