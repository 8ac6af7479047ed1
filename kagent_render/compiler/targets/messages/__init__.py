"""Substrate's protobuf messages, generated from `proto/`.

`ateapi_v1_pb2` is for the target `ateapi/v1`, and `ateapi_june_pb2` is for `ate.dev/v1alpha1`. Importing
either loads protobuf, which slows startup.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from google.protobuf.message import Message

SERVICE: Final = "substrate.ateapi.v1.Control"
"""The name of Substrate's gRPC service since version 1.0."""

JUNE_SERVICE: Final = "ateapi.Control"
"""The name of Substrate's gRPC service in June 2026. Later pre-releases use this name with other messages."""


def call_path(method: str, request: Message) -> str:
    """Return the gRPC path of a Substrate method, in the API version that `request` belongs to."""
    service = JUNE_SERVICE if request.DESCRIPTOR.file.package == "ateapi_june" else SERVICE
    return f"/{service}/{method}"
