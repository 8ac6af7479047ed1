"""Tests for the tables and examples in the runtime reference."""

from __future__ import annotations

import yaml

from kagent_render.compiler.capabilities.loader import load_catalog, read_custom_record
from tests.docs.capability_tables import PAGE, generate_page
from tests.docs.markdown import code_blocks, read_page


def test_generated_tables_are_current() -> None:
    assert read_page(PAGE) == generate_page(), "run `make golden`"


def test_example_records_are_valid() -> None:
    examples = [
        block.text for block in code_blocks(read_page(PAGE)) if "kind: CapabilityRecord" in block.text
    ]
    built_in = {record.name: record for record in load_catalog()}
    assert examples
    for example in examples:
        assert read_custom_record(yaml.safe_load(example), built_in).images
