"""The reason code reference is complete and gives the real severity of each reason.

After changing the page, run `python -m tests.docs.reason_examples`.
"""

import re
from pathlib import Path

import pytest

from kagent_render.common.diagnostics.ci import load_explanations
from kagent_render.common.diagnostics.reasons import Condition, Reason
from tests.docs.markdown import read_page, sections
from tests.docs.reason_examples import (
    EXPLANATIONS,
    PAGE,
    build_explanations,
    read_entries,
    run_example,
)
from tests.support import find_program

_ENTRIES = read_entries(PAGE)


def test_page_lists_every_reason() -> None:
    assert list(_ENTRIES) == list(Reason)


@pytest.mark.parametrize("condition", Condition)
def test_reasons_are_listed_under_their_condition(condition: Condition) -> None:
    listed = sections(sections(read_page(PAGE), 2)[condition], 3)
    assert list(listed) == [f"`{reason}`" for reason in Reason if reason.condition is condition]


@pytest.mark.usefixtures("fresh_cache")
@pytest.mark.parametrize("reason", Reason, ids=str)
def test_example_has_the_documented_severity(reason: Reason, tmp_path: Path) -> None:
    if reason is Reason.SECRET_RENAMED:
        find_program("kustomize")
    message = run_example(reason, tmp_path)
    assert reason in message
    if reason is not Reason.BLOCKED:  # a condition has no severity
        label = re.match(r"\s*((?:Warning|Note|Error)[a-z ]*):", _ENTRIES[reason])
        documented = label[1].lower().replace("note", "info") if label else "error"
        assert message.partition("[")[0] in documented.split()


def test_bundled_explanations_match_page() -> None:
    assert EXPLANATIONS.read_text(encoding="utf-8") == build_explanations()


def test_explanations_fit_github_length_limit() -> None:
    for explanation in load_explanations().values():
        assert max(len(explanation.summary), len(explanation.description), len(explanation.fix)) <= 1024


def test_advice_to_commit_the_output_also_covers_an_output_branch() -> None:
    for reason, explanation in load_explanations().items():
        if "`kagent-render render` and commit" in explanation.fix:
            assert "`kagent-render commit`" in explanation.fix, reason
