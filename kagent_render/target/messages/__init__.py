"""Substrate's protobuf messages, generated from `proto/`.

`ateapi_pb2` is for the target `ateapi/v1`, and `ateapi_june_pb2` is for `ate.dev/v1alpha1`. Importing
either loads protobuf, which slows startup.
"""

from typing import Final

SERVICE: Final = "ateapi.Control"
"""The gRPC service name of both APIs, although their local proto packages differ."""


def call_path(method: str) -> str:
    """Return the gRPC request path of a Substrate method. It is the same in both API versions."""
    return f"/{SERVICE}/{method}"
