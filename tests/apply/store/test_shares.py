"""Test storing, listing and revoking shares."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kagent_apply.model.instance import InstanceName
from kagent_apply.model.requests import Page, ShareName
from kagent_apply.store.interface import StoreError
from kagent_apply.store.sql import SqlStore
from tests.apply.store.builders import FIRST_PAGE, insert_ready, instance, name, new_id, share


def test_finds_share_by_digest(store: SqlStore) -> None:
    saved_share = share(insert_ready(store), b"\0" * 32)
    assert store.add_share(saved_share)
    assert store.share(b"\0" * 32) == saved_share
    assert store.share(b"\0" * 31) is None


def test_cannot_share_unknown_instance(store: SqlStore) -> None:
    found = insert_ready(store)
    assert not store.add_share(share(instance(), b"1"))
    assert not store.add_share(replace(share(found, b"1"), namespace="other"))
    assert store.share(b"1") is None


def test_rejects_duplicate_digest(store: SqlStore) -> None:
    found = insert_ready(store)
    assert store.add_share(share(found, b"1"))
    with pytest.raises(StoreError, match="rejected"):
        store.add_share(share(found, b"1"))
    assert len(store.shares(name(found), FIRST_PAGE)) == 1


def test_share_pages_are_ordered_and_include_one_extra_item(store: SqlStore) -> None:
    found = insert_ready(store)
    for number in range(5):
        store.add_share(share(found, bytes([number])))
    every = list(store.shares(name(found), FIRST_PAGE))
    assert [one.id for one in every] == sorted(one.id for one in every)
    assert store.shares(name(found), Page(2, "")) == every[:3]
    assert store.shares(name(found), Page(2, every[1].id)) == every[2:5]
    assert store.shares(name(found), Page(2, every[4].id)) == []
    assert store.shares(InstanceName("other", found.id), FIRST_PAGE) == []


@pytest.mark.parametrize(
    ("namespace", "own_id", "creator", "revoked"),
    [
        ("payments", True, "ann", True),
        ("payments", True, "bob", False),
        ("other", True, "ann", False),
        ("payments", False, "ann", False),
    ],
)
def test_only_creator_can_revoke_share(
    store: SqlStore, namespace: str, own_id: bool, creator: str, revoked: bool
) -> None:
    saved_share = share(insert_ready(store), b"1")
    store.add_share(saved_share)
    query = ShareName(namespace, saved_share.id if own_id else new_id())
    assert store.revoke_share(query, creator) == revoked
    assert (store.share(b"1") is None) == revoked
    assert not (revoked and store.revoke_share(query, creator))
