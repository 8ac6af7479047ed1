"""Substrate's protobuf messages, generated from `proto/`. Importing them loads protobuf, which is slow."""

from typing import Final

SERVICE: Final = "substrate.ateapi.v1.Control"
"""The name of Substrate's gRPC service."""
