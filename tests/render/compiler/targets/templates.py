"""A valid `ateapi` ActorTemplate and egress rules for validation tests to modify."""

from __future__ import annotations

import copy
from typing import Any

DIGEST = "sha256:" + "0" * 64
IMAGE = f"registry.example.com/agent@{DIGEST}"
ABSENT = object()

TEMPLATE: dict[str, Any] = {
    "metadata": {"atespace": "payments", "name": "triage-ops-0123456789ab"},
    "workerSelector": {"matchLabels": {"kagent.dev/worker-pool-name": "small"}},
    "containers": [
        {
            "name": "kagent",
            "image": IMAGE,
            "command": ["/bin/agent"],
            "args": ["--verbose"],
            "env": [{"name": "PORT", "value": "80"}],
            "wakeupProbe": {"httpGet": {"path": "/readyz", "port": 8081}, "timeoutSeconds": 30},
            "volumeMounts": [
                {"name": "data", "mountPath": "/data"},
                {"name": "trust", "mountPath": "/run/kagent/egress"},
                {"name": "identity", "mountPath": "/run/kagent/identity"},
            ],
        }
    ],
    "volumes": [
        {"name": "data", "durableDir": {}},
        {
            "name": "trust",
            "systemInfo": {
                "dataSources": [
                    {
                        "trustBundle": {
                            "names": ["egress-mitm.ate.dev", "system-roots.ate.dev"],
                            "path": "trust-bundle.pem",
                        }
                    }
                ]
            },
        },
        {
            "name": "identity",
            "systemInfo": {
                "dataSources": [
                    {
                        "actorMetadata": {
                            "items": [
                                {"field": "ACTOR_METADATA_FIELD_NAME", "path": "name"},
                                {"field": "ACTOR_METADATA_FIELD_UID", "path": "uid"},
                            ]
                        }
                    }
                ]
            },
        },
        {"name": "tools", "durableDir": {}},
        {"name": "more", "durableDir": {}},
    ],
    "snapshotConfig": {
        "preferredFidelity": "SNAPSHOT_FIDELITY_VOLUMES",
        "storageLocation": "s3://snapshots/a",
    },
    "resources": {"limits": {"cpuMillicores": "1000", "memoryBytes": "1073741824"}},
}

RULES: list[dict[str, Any]] = [
    {
        "https": {
            "hostnames": ["api.example.com", "*.tools.example.com"],
            "effects": {
                "replaceHeaders": [
                    {
                        "header": "authorization",
                        "prefix": "Bearer ",
                        "credentialUri": "ate-secret://k8s.io/default/payments/keys/token",
                    },
                    {"header": "x-actor", "actorJwt": {"audiences": ["tools"], "expirationSeconds": "300"}},
                ]
            },
        }
    },
    {"http": {"hostnames": ["api.example.com"], "ports": {"numbers": [80, 8080]}}},
    {"tlsPassthrough": {"hostnames": ["*"], "ports": {"all": {}}}},
]


def with_field(document: Any, path: str, value: Any) -> Any:
    """Return a copy with the field at a dotted path set to `value`, or removed if it is ABSENT."""
    document = copy.deepcopy(document)
    if not path:
        return value
    *steps, last = (int(step) if step.isdecimal() else step for step in path.split("."))
    parent = document
    for step in steps:
        parent = parent[step]
    if value is ABSENT:
        del parent[last]
    elif isinstance(parent, list) and last == len(parent):
        parent.append(value)
    else:
        parent[last] = value
    return document
