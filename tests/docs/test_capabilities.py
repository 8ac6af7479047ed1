"""`docs/capabilities.md` says what vocabulary and catalog say, and its records are records."""

from __future__ import annotations

import pytest

from kagent_render.compile.capabilities import CAPABILITY_DESCRIPTIONS, CAPABILITY_TYPES
from kagent_render.compile.capabilities.loader import (
    load_catalog,
    read_derived_record,
    read_record,
    transcript_digest,
)
from kagent_render.formats.yaml_reader import read_yaml
from tests.docs.capability_tables import PAGE, placed, tables
from tests.docs.markdown import code_blocks, read_page


@pytest.mark.parametrize("name", ["vocabulary", "records"])
def test_a_table_is_current(name: str) -> None:
    assert placed(name, read_page(PAGE)) == tables()[name]


def test_every_capability_has_a_meaning() -> None:
    assert list(CAPABILITY_DESCRIPTIONS) == list(CAPABILITY_TYPES)


def test_the_records_that_the_page_shows_are_valid() -> None:
    shown = [block.text for block in code_blocks(read_page(PAGE)) if "kind: CapabilityRecord" in block.text]
    assert len(shown) == 2
    shipped = {record.name: record for record in load_catalog()}
    for text in shown:
        value = read_yaml(text.encode())[0].value
        record = read_derived_record(value, "", shipped)
        if record is None:
            record = read_record(value, "")
            assert transcript_digest(value)
        assert record.images
