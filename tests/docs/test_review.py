"""The example and tables in the review guide."""

from __future__ import annotations

import re
from pathlib import Path

from kagent_render.review.model import review_to_json
from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import read_page, sections
from tests.review.builders import hostile_review

_PAGE = read_page("docs/guides/review.md")
_FAILING = {"kagent-render diff --fail-on widening": 1}


def test_console_example(tmp_path: Path) -> None:
    for command, output in console_commands(read_page("docs/index.md") + _PAGE, "tour"):
        status, real = run_command(command, tmp_path)
        assert status == _FAILING.get(command, 0), real
        assert matches_output(output, real), f"{command}\n{real}"


def test_lists_every_json_key() -> None:
    documented = set(re.findall(r"`(\w+)`", sections(_PAGE, 2)["Output formats"]))
    document = review_to_json(hostile_review("a/b/c"))
    (subject,) = document["agents"]
    assert {*document, *subject, *subject["changes"][0]} <= documented
