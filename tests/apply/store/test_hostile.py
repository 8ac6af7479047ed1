"""Test that hostile text is either stored unchanged or rejected without being quoted."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from kagent_apply.model.instance import InstanceName
from kagent_apply.model.requests import Page
from kagent_apply.store.interface import LeaseRequest, StoreError
from kagent_apply.store.sql import SqlStore
from tests.apply.store.builders import FIRST_PAGE, LEASE, delete, instance, name, read_page, revision

STORABLE = {
    "quotes": """'; DROP TABLE instance; --"\\""",
    "placeholders": "%s :id ? ${x} {0} %(id)s",
    "emoji": "\U0001f469‍\U0001f680\U0001f1e9\U0001f1ea",
    "controls": "\x01\x1b[31m\r\n\t\x7f ",
    "noncharacters": "￿﷐\U0010ffff",
    "megabyte": "é" * 2**19,
    "empty": "",
}
UNSTORABLE = {"null": "a\0b", "high half": "a\ud800", "low half": "\udfffb"}


@pytest.mark.parametrize("text", STORABLE.values(), ids=list(STORABLE))
def test_hostile_text_round_trips(store: SqlStore, text: str) -> None:
    prepared = revision(labels={text: text, "team": text})
    new = instance(prepared, creator=text, request_id=text or "r")
    assert store.reserve(new, prepared, LeaseRequest(text, 60.0))
    found = store.instance(name(new))
    assert found is not None
    assert replace(found, lease=None) == new
    assert found.lease is not None
    assert found.lease.holder == text
    assert store.find_by_request(text, "payments", text or "r") == found
    assert read_page(store, "payments", text, {text: text, "team": text}, FIRST_PAGE) == [found]
    assert read_page(store, "payments", text + " ", {}, FIRST_PAGE) == []
    assert store.release(text) == 1
    assert delete(store, found) is not None
    assert read_page(store, "payments", text, {}, FIRST_PAGE) == []


@pytest.mark.parametrize("text", UNSTORABLE.values(), ids=list(UNSTORABLE))
@pytest.mark.parametrize("field", ["creator", "request_id"])
def test_both_databases_reject_unstorable_text(store: SqlStore, field: str, text: str) -> None:
    new = instance(creator=text) if field == "creator" else instance(request_id=text)
    with pytest.raises(StoreError, match="null character"):
        store.reserve(new, revision(), LEASE)
    assert store.instance(name(new)) is None
    assert store.reserve(instance(), revision(), LEASE)


@pytest.mark.parametrize("text", UNSTORABLE.values(), ids=list(UNSTORABLE))
def test_json_labels_accept_unstorable_text(store: SqlStore, text: str) -> None:
    prepared = revision(labels={"team": text})
    new = instance(prepared)
    assert store.reserve(new, prepared, LEASE)
    assert [one.id for one in read_page(store, "payments", None, {"team": text}, FIRST_PAGE)] == [new.id]
    assert store.revision(new.agent, new.revision) == prepared


QUERIES: list[Callable[[SqlStore, str], object]] = [
    lambda store, text: store.instance(InstanceName("payments", text)),
    lambda store, text: read_page(store, "payments", None, {}, Page(50, text)),
    lambda store, text: store.release(text),
]


@pytest.mark.parametrize("text", UNSTORABLE.values(), ids=list(UNSTORABLE))
@pytest.mark.parametrize("run_query", QUERIES)
def test_queries_reject_unstorable_text(
    store: SqlStore, run_query: Callable[[SqlStore, str], object], text: str
) -> None:
    with pytest.raises(StoreError) as raised:
        run_query(store, text)
    assert text not in str(raised.value)
    store.ping()
