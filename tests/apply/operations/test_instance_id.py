"""Test generation of instance IDs."""

from __future__ import annotations

import uuid
from datetime import UTC, datetime, timedelta

from kagent_apply.operations.service import new_instance_id

NOW = datetime(2026, 11, 30, 12, tzinfo=UTC)


def test_id_is_uuid7_with_timestamp() -> None:
    created = uuid.UUID(new_instance_id(NOW))
    assert (created.version, created.variant) == (7, uuid.RFC_4122)
    assert created.int >> 80 == int(NOW.timestamp() * 1000)


def test_ids_are_time_ordered_and_unique() -> None:
    ids = [new_instance_id(NOW + timedelta(milliseconds=number)) for number in range(100)]
    assert ids == sorted(ids)
    assert len({new_instance_id(NOW) for _ in range(1000)}) == 1000


def test_all_random_bits_vary() -> None:
    seen = [uuid.UUID(new_instance_id(NOW)).int for _ in range(500)]
    ever, always = 0, -1
    for number in seen:
        ever, always = ever | number, always & number
    assert (ever ^ always) & ((1 << 80) - 1) == ((1 << 76) - 1) & ~(0b11 << 62)
