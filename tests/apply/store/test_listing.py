"""Test filtering and pagination of instances."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Mapping

import pytest

from kagent_apply.model.instance import Instance
from kagent_apply.model.requests import Page
from kagent_apply.store.sql import SqlStore
from tests.apply.store.builders import ABSENT, FIRST_PAGE, delete, insert_ready, read_page, revision

SETS: list[dict[str, str]] = [
    {},
    {"team": "a"},
    {"team": "b"},
    {"team": "a", "tier": "gold"},
    {"tier": "gold"},
    {"team": "gold", "tier": "a"},
    {"teama": "", "": "teama"},
]


@pytest.fixture
def stored(store: SqlStore) -> list[Instance]:
    """Store instances for each creator and label set, plus a deleted one. Return the live ones by ID."""
    found = [
        insert_ready(store, revision(labels=labels), creator)
        for labels, creator in itertools.product(SETS, ("ann", "bob"))
    ]
    deleted = insert_ready(store, revision(labels=SETS[3]))
    delete(store, deleted)
    return sorted(found, key=lambda one: one.id)


def pages(store: SqlStore, creator: str | None, labels: Mapping[str, str], limit: int) -> Iterator[str]:
    """Yield the instance IDs from all pages."""
    after = ""
    while True:
        found = read_page(store, "payments", creator, labels, Page(limit, after))
        assert len(found) <= limit + 1
        yield from (one.id for one in found[:limit])
        if len(found) <= limit:
            return
        after = found[limit - 1].id


def test_pages_contain_exactly_the_matching_instances(store: SqlStore, stored: list[Instance]) -> None:
    for creator, labels, limit in itertools.product((None, "ann", "bob", "eve"), SETS, (1, 3, 100)):
        expected = [
            one.id
            for one in stored
            if creator in (None, one.creator) and labels.items() <= one.labels.items()
        ]
        assert list(pages(store, creator, labels, limit)) == expected, (creator, labels, limit)


def test_page_contains_complete_instances(store: SqlStore, stored: list[Instance]) -> None:
    assert read_page(store, "payments", None, {}, FIRST_PAGE) == stored
    assert read_page(store, "billing", None, {}, FIRST_PAGE) == []


@pytest.mark.parametrize("after", ["", "00000000-0000-0000-0000-000000000000", ABSENT, "zz", "'"])
def test_page_can_start_after_unknown_id(store: SqlStore, stored: list[Instance], after: str) -> None:
    expected = [one for one in stored if one.id > after]
    assert read_page(store, "payments", None, {}, Page(50, after)) == expected
