"""One hand-encoded request for each RPC of the June 2026 Substrate API."""

from __future__ import annotations

from tests.target.wire import entry, inner, number, text
from tests.target.wire_fragments import GLOBAL_DECODED, PAGE_DECODED, REF, REF_DECODED, Case

V1ALPHA1: dict[str, Case] = {
    "GetActor": ("GetActorRequest", "GetActorResponse", inner(1, REF), {"actor_ref": REF_DECODED}),
    "CreateActor": (
        "CreateActorRequest",
        "CreateActorResponse",
        inner(1, REF) + text(2, "payments") + text(3, "tmpl") + inner(4, entry(1, "pool", "small")),
        {
            "actor_ref": REF_DECODED,
            "actor_template_namespace": "payments",
            "actor_template_name": "tmpl",
            "worker_selector": {"match_labels": {"pool": "small"}},
        },
    ),
    "UpdateActor": (
        "UpdateActorRequest",
        "UpdateActorResponse",
        inner(1, REF) + inner(2, entry(1, "pool", "small")),
        {"actor_ref": REF_DECODED, "worker_selector": {"match_labels": {"pool": "small"}}},
    ),
    "SuspendActor": (
        "SuspendActorRequest",
        "SuspendActorResponse",
        inner(1, REF),
        {"actor_ref": REF_DECODED},
    ),
    "PauseActor": ("PauseActorRequest", "PauseActorResponse", inner(1, REF), {"actor_ref": REF_DECODED}),
    "ResumeActor": (
        "ResumeActorRequest",
        "ResumeActorResponse",
        inner(1, REF) + number(2, 1),
        {"actor_ref": REF_DECODED, "boot": True},
    ),
    "DeleteActor": ("DeleteActorRequest", "DeleteActorResponse", inner(1, REF), {"actor_ref": REF_DECODED}),
    "ListActors": (
        "ListActorsRequest",
        "ListActorsResponse",
        number(1, 500) + text(2, "next") + text(3, "payments"),
        PAGE_DECODED,
    ),
    "ListWorkers": ("ListWorkersRequest", "ListWorkersResponse", b"", {}),
    "CreateAtespace": (
        "CreateAtespaceRequest",
        "CreateAtespaceResponse",
        text(1, "payments"),
        GLOBAL_DECODED,
    ),
    "GetAtespace": ("GetAtespaceRequest", "GetAtespaceResponse", text(1, "payments"), GLOBAL_DECODED),
    "ListAtespaces": ("ListAtespacesRequest", "ListAtespacesResponse", b"", {}),
    "DeleteAtespace": (
        "DeleteAtespaceRequest",
        "DeleteAtespaceResponse",
        text(1, "payments"),
        GLOBAL_DECODED,
    ),
    "DebugClear": ("DebugClearRequest", "DebugClearResponse", b"", {}),
}
