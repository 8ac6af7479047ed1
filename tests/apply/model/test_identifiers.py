"""Compare UUID and page token parsing with Python's `uuid` module."""

from __future__ import annotations

import base64
from uuid import UUID

from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_apply.model.requests import canonical_uuid, decode_page_token, encode_page_token


@given(st.uuids())
def test_uuid_and_page_token_round_trip(known: UUID) -> None:
    assert {canonical_uuid(text) for text in (str(known), known.urn, known.hex.upper())} == {str(known)}
    assert decode_page_token(encode_page_token(str(known))) == str(known)


@settings(max_examples=30)
@given(st.text() | st.text("0123456789abcdefABCDEF-{}urn:id", min_size=30, max_size=48))
def test_accepted_text_normalizes_to_canonical_uuid(text: str) -> None:
    canonical = canonical_uuid(text)
    assert canonical_uuid(canonical) == canonical
    assert not canonical or canonical == str(UUID(text))


@given(st.text() | st.binary().map(lambda data: base64.urlsafe_b64encode(data).rstrip(b"=").decode()))
def test_arbitrary_token_decodes_to_uuid_or_empty_string(text: str) -> None:
    current = decode_page_token(text)
    assert not current or canonical_uuid(current) == current
