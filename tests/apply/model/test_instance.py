"""Test member tokens, and that the model's enums match the protobuf API."""

from __future__ import annotations

import hashlib
import secrets
from enum import IntEnum
from typing import Any

import pytest

from kagent_apply.api.v1alpha1 import agent_instances_pb2
from kagent_apply.model.instance import (
    InstanceActivity,
    Operation,
    State,
    member_token_digest,
    new_member_token,
)

ENUMS: dict[str, type[IntEnum]] = {
    "AgentInstanceState": State,
    "AgentInstanceOperation": Operation,
    "AgentInstanceActivity": InstanceActivity,
}

SEVENS = "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc"


@pytest.mark.parametrize("name", ENUMS)
def test_enum_values_match_protobuf(name: str) -> None:
    values: Any = agent_instances_pb2.DESCRIPTOR.enum_types_by_name[name].values[1:]
    inside = {member.name: member.value for member in ENUMS[name]}
    prefix = values[0].name.removesuffix(next(iter(inside)))
    inside = {
        name: number for name, number in inside.items() if name not in ("CHECKPOINT", "UPDATE")
    }  # not shown
    assert {value.name.removeprefix(prefix): value.number for value in values} == inside


def test_digest_hashes_encoded_token() -> None:
    token = new_member_token(lambda length: b"\7" * length)
    assert token.text == SEVENS
    assert token.digest == hashlib.sha256(SEVENS.encode()).digest()


def test_presented_token_matches_stored_digest() -> None:
    token = new_member_token(secrets.token_bytes)
    assert member_token_digest(token.text) == token.digest
    assert new_member_token(secrets.token_bytes).digest != token.digest


def test_repr_hides_token() -> None:
    token = new_member_token(secrets.token_bytes)
    assert token.text not in f"{token} {token!r}"


@pytest.mark.parametrize(
    "presented", ["", SEVENS[:-1], f"{SEVENS}a", f"{SEVENS}=", f"{SEVENS[:-1]}+", f"{SEVENS}\n", "é" * 43]
)
def test_malformed_token_has_no_digest(presented: str) -> None:
    assert member_token_digest(presented) is None
