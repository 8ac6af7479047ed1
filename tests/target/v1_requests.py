"""One hand-encoded request for each RPC of Substrate v0.4."""

from __future__ import annotations

from tests.target.wire import entry, inner, number, text
from tests.target.wire_fragments import (
    GLOBAL,
    GLOBAL_DECODED,
    METADATA,
    METADATA_DECODED,
    OPTIONS,
    OPTIONS_DECODED,
    PAGE,
    PAGE_DECODED,
    POLICY,
    POLICY_DECODED,
    REF,
    REF_DECODED,
    RULE,
    RULE_DECODED,
    TEMPLATE,
    TEMPLATE_DECODED,
    Case,
)

V1: dict[str, Case] = {
    "GetActor": ("GetActorRequest", "Actor", inner(1, REF), {"actor": REF_DECODED}),
    "CreateActor": (
        "CreateActorRequest",
        "Actor",
        inner(
            1, inner(1, REF), inner(4, REF), inner(5, entry(1, "pool", "small")), inner(6, text(2, "golden"))
        ),
        {
            "actor": {
                "metadata": REF_DECODED,
                "actor_template": REF_DECODED,
                "worker_selector": {"match_labels": {"pool": "small"}},
                "source_tag": {"name": "golden"},
            }
        },
    ),
    "UpdateActor": (
        "UpdateActorRequest",
        "Actor",
        inner(1, inner(1, METADATA), inner(7, number(1, 9), inner(9, text(1, "out of memory")))),
        {
            "actor": {
                "metadata": METADATA_DECODED,
                "status": {"state": "ACTOR_STATE_REVERTING", "crash": {"message": "out of memory"}},
            }
        },
    ),
    "SuspendActor": ("SuspendActorRequest", "SuspendActorResponse", inner(1, REF), {"actor": REF_DECODED}),
    "PauseActor": ("PauseActorRequest", "PauseActorResponse", inner(1, REF), {"actor": REF_DECODED}),
    "ResumeActor": ("ResumeActorRequest", "ResumeActorResponse", inner(1, REF), {"actor": REF_DECODED}),
    "RevertActor": ("RevertActorRequest", "RevertActorResponse", inner(1, REF), {"actor": REF_DECODED}),
    "DeleteActor": (
        "DeleteActorRequest",
        "Actor",
        inner(1, REF) + number(2, 1) + inner(3, OPTIONS),
        {"actor": REF_DECODED, "any_state": True, "options": OPTIONS_DECODED},
    ),
    "ListActors": ("ListActorsRequest", "ListActorsResponse", PAGE, PAGE_DECODED),
    "GetActorEgressPolicy": (
        "GetActorEgressPolicyRequest",
        "EgressPolicy",
        inner(1, REF),
        {"actor": REF_DECODED},
    ),
    "CreateActorEgressPolicy": (
        "CreateActorEgressPolicyRequest",
        "EgressPolicy",
        inner(1, REF) + inner(2, inner(1, text(2, "default")), inner(2, RULE)),
        {"actor": REF_DECODED, "egress_policy": {"metadata": {"name": "default"}, "rules": [RULE_DECODED]}},
    ),
    "UpdateActorEgressPolicy": (
        "UpdateActorEgressPolicyRequest",
        "EgressPolicy",
        inner(1, REF)
        + inner(
            2,
            inner(
                2,
                inner(
                    2,
                    text(1, "*.a.dev"),
                    inner(3, inner(1, text(1, "a"), inner(4, text(1, "b"), number(2, 300)))),
                ),
            ),
            inner(2, inner(3, text(1, "b.dev"), inner(2, inner(1)))),
        ),
        {
            "actor": REF_DECODED,
            "egress_policy": {
                "rules": [
                    {
                        "https": {
                            "hostnames": ["*.a.dev"],
                            "effects": {
                                "replace_headers": [
                                    {
                                        "header": "a",
                                        "actor_jwt": {"audiences": ["b"], "expiration_seconds": "300"},
                                    }
                                ]
                            },
                        }
                    },
                    {"tls_passthrough": {"hostnames": ["b.dev"], "ports": {"all": {}}}},
                ]
            },
        },
    ),
    "DeleteActorEgressPolicy": (
        "DeleteActorEgressPolicyRequest",
        "EgressPolicy",
        inner(1, REF) + inner(2, OPTIONS),
        {"actor": REF_DECODED, "options": OPTIONS_DECODED},
    ),
    "MintActorJWT": (
        "MintActorJWTRequest",
        "MintActorJWTResponse",
        text(1, "https://a") + inner(5, REF) + text(7, "c0ffee") + number(8, 600),
        {
            "audience": ["https://a"],
            "actor": REF_DECODED,
            "actor_uid": "c0ffee",
            "expiration_seconds": "600",
        },
    ),
    "MintActorCertificate": (
        "MintActorCertificateRequest",
        "MintActorCertificateResponse",
        text(2, b"\x30\x82") + inner(6, REF) + text(7, "c0ffee"),
        {"certificate_signing_request": "MII=", "actor": REF_DECODED, "actor_uid": "c0ffee"},
    ),
    "CreateTag": (
        "CreateTagRequest",
        "Tag",
        inner(1, inner(1, REF), number(3, 2), inner(4, REF)),
        {"tag": {"metadata": REF_DECODED, "scope": "TAG_SCOPE_PUBLISHED", "source_actor": REF_DECODED}},
    ),
    "GetTag": ("GetTagRequest", "Tag", inner(1, REF), {"tag": REF_DECODED}),
    "ListTags": ("ListTagsRequest", "ListTagsResponse", PAGE, PAGE_DECODED),
    "UpdateTag": (
        "UpdateTagRequest",
        "Tag",
        inner(
            1,
            inner(2, inner(1, text(1, "s3://a"), number(2, 2), text(3, "u")), text(2, "u"), text(3, "s3://")),
        ),
        {
            "tag": {
                "status": {
                    "snapshot": {
                        "snapshot_uri": "s3://a",
                        "content_scope": "SNAPSHOT_CONTENT_SCOPE_DATA",
                        "actor_template_uid": "u",
                    },
                    "actor_template_uid": "u",
                    "storage_location": "s3://",
                }
            }
        },
    ),
    "DeleteTag": (
        "DeleteTagRequest",
        "Tag",
        inner(1, REF) + inner(2, OPTIONS),
        {"tag": REF_DECODED, "options": OPTIONS_DECODED},
    ),
    "ListWorkers": (
        "ListWorkersRequest",
        "ListWorkersResponse",
        number(1, 500) + text(2, "next"),
        {"page_size": 500, "page_token": "next"},
    ),
    "GetWorker": ("GetWorkerRequest", "Worker", inner(1, GLOBAL), {"worker": GLOBAL_DECODED}),
    "CreateWorker": (
        "CreateWorkerRequest",
        "Worker",
        inner(
            1,
            *(
                text(field, value)
                for field, value in enumerate(("n", "p", "q", "u", "o", "::1", "gvisor"), 2)
            ),
            entry(9, "a", "b"),
        ),
        {
            "worker": {
                "worker_namespace": "n",
                "worker_pool": "p",
                "worker_pod": "q",
                "worker_pod_uid": "u",
                "node_name": "o",
                "ips": ["::1"],
                "sandbox_class": "gvisor",
                "labels": {"a": "b"},
            }
        },
    ),
    "UpdateWorker": (
        "UpdateWorkerRequest",
        "Worker",
        inner(
            1,
            inner(
                11,
                number(1, 2),
                inner(2, number(2, 4)),
                inner(3, number(2, 1)),
                number(4, 3),
                inner(5, entry(1, "architecture", "arm64")),
            ),
            number(12, 3),
        ),
        {
            "worker": {
                "status": {
                    "state": "WORKER_STATE_DRAINING",
                    "capacity": {"actors": 4},
                    "allocated": {"actors": 1},
                    "observed_epoch": "3",
                    "hardware": {"attributes": {"architecture": "arm64"}},
                },
                "epoch": "3",
            }
        },
    ),
    "DeleteWorker": (
        "DeleteWorkerRequest",
        "Worker",
        inner(1, GLOBAL) + inner(2, OPTIONS),
        {"worker": GLOBAL_DECODED, "options": OPTIONS_DECODED},
    ),
    "DrainWorker": ("DrainWorkerRequest", "Worker", inner(1, GLOBAL), {"worker": GLOBAL_DECODED}),
    "ListWorkerActorAssignments": (
        "ListWorkerActorAssignmentsRequest",
        "ListWorkerActorAssignmentsResponse",
        inner(1, GLOBAL) + number(2, 500) + text(3, "next"),
        {"worker": GLOBAL_DECODED, "page_size": 500, "page_token": "next"},
    ),
    "CreateAtespace": (
        "CreateAtespaceRequest",
        "Atespace",
        inner(1, inner(1, GLOBAL)),
        {"atespace": {"metadata": GLOBAL_DECODED}},
    ),
    "GetAtespace": ("GetAtespaceRequest", "Atespace", inner(1, GLOBAL), {"atespace": GLOBAL_DECODED}),
    "ListAtespaces": (
        "ListAtespacesRequest",
        "ListAtespacesResponse",
        number(1, 500) + text(2, "next"),
        {"page_size": 500, "page_token": "next"},
    ),
    "DeleteAtespace": (
        "DeleteAtespaceRequest",
        "Atespace",
        inner(1, GLOBAL) + inner(2, OPTIONS),
        {"atespace": GLOBAL_DECODED, "options": OPTIONS_DECODED},
    ),
    "CreateActorTemplate": (
        "CreateActorTemplateRequest",
        "ActorTemplate",
        TEMPLATE,
        TEMPLATE_DECODED,
    ),
    "GetActorTemplate": (
        "GetActorTemplateRequest",
        "ActorTemplate",
        inner(1, REF),
        {"actor_template": REF_DECODED},
    ),
    "ListActorTemplates": ("ListActorTemplatesRequest", "ListActorTemplatesResponse", PAGE, PAGE_DECODED),
    "DeleteActorTemplate": (
        "DeleteActorTemplateRequest",
        "ActorTemplate",
        inner(1, REF) + inner(2, OPTIONS),
        {"actor_template": REF_DECODED, "options": OPTIONS_DECODED},
    ),
    "GetGlobalAccessPolicy": ("GetGlobalAccessPolicyRequest", "AccessPolicy", b"", {}),
    "CreateGlobalAccessPolicy": (
        "CreateGlobalAccessPolicyRequest",
        "AccessPolicy",
        inner(1, POLICY),
        {"access_policy": POLICY_DECODED},
    ),
    "UpdateGlobalAccessPolicy": (
        "UpdateGlobalAccessPolicyRequest",
        "AccessPolicy",
        inner(1, POLICY),
        {"access_policy": POLICY_DECODED},
    ),
    "GetAtespaceAccessPolicy": (
        "GetAtespaceAccessPolicyRequest",
        "AccessPolicy",
        inner(1, GLOBAL),
        {"atespace": GLOBAL_DECODED},
    ),
    "CreateAtespaceAccessPolicy": (
        "CreateAtespaceAccessPolicyRequest",
        "AccessPolicy",
        inner(1, GLOBAL) + inner(2, POLICY),
        {"atespace": GLOBAL_DECODED, "access_policy": POLICY_DECODED},
    ),
    "UpdateAtespaceAccessPolicy": (
        "UpdateAtespaceAccessPolicyRequest",
        "AccessPolicy",
        inner(1, GLOBAL) + inner(2, POLICY),
        {"atespace": GLOBAL_DECODED, "access_policy": POLICY_DECODED},
    ),
    "DeleteAtespaceAccessPolicy": (
        "DeleteAtespaceAccessPolicyRequest",
        "AccessPolicy",
        inner(1, GLOBAL) + inner(2, OPTIONS),
        {"atespace": GLOBAL_DECODED, "options": OPTIONS_DECODED},
    ),
}
