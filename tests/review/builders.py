"""Builders for reviews, including very large ones and ones with hostile text."""

from __future__ import annotations

import functools
from dataclasses import replace

from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, Patch, compare_facts
from kagent_render.review.facts import Fact
from kagent_render.review.model import (
    LockState,
    Review,
    SideRef,
    Subject,
    SubjectSnapshot,
    SubjectType,
    compare_subject,
)

BASE, HEAD = SideRef("main", "1" * 40), SideRef("the working tree")
PAIR = "team/runtime/lead"

HOSTILE = (
    "a|b",
    "a\\|@octocat",
    "`code`",
    "``",
    "<script>alert(1)</script>",
    "</details>",
    "@octocat",
    "#123",
    "![x](https://evil.example/x.png)",
    "[x](https://evil.example)",
    "https://evil.example/",
    "line\nbreak",
    "\x1b[31mred",
    "\u202egnitrw",
    "::error::boo",
    "##[group]boo",
    "-->",
    "{{ 7 * 7 }}",
    "'\"><img src=x onerror=alert(1)>",
    "```\n@octocat\n```",
    "~~~",
    "  ```",
)
"""Strings with a special meaning in terminals, Markdown, HTML, Jinja or CI logs."""


def side(
    *facts: Fact, state: LockState = LockState.CURRENT, messages: tuple[str, ...] = ()
) -> SubjectSnapshot:
    """Build a snapshot whose manifests and lock both have these facts."""
    return SubjectSnapshot(
        state, messages, {"lock": repr(facts).encode()}, lambda: facts, lambda: facts, repr(len(facts))
    )


def subject(
    before: SubjectSnapshot | None,
    after: SubjectSnapshot | None,
    name: str = PAIR,
    subject_type: SubjectType = SubjectType.AGENT,
) -> Subject:
    """Compare two snapshots that are expected to differ."""
    result = compare_subject(subject_type, name, "", before, after)
    assert result is not None
    return result


def review(*subjects: Subject, same: int = 0) -> Review:
    """Build a review with `same` unchanged pairs."""
    return Review(BASE, HEAD, subjects, {SubjectType.AGENT: same})


def hostile_review(text: str) -> Review:
    """Build a review that has `text` in every name, value, message and path."""
    facts = [
        Fact(topics.AGENT, text, "", text),
        Fact(topics.TOOL, text, text, text),
        Fact(topics.PROMPT, text, "", f"{text}\n{text}"),
        Fact(topics.LABEL, text, text, text, detail=text),
    ]
    changes = compare_facts([], facts)
    patched = Change(
        topics.SKILL,
        text,
        text,
        ChangeKind.CHANGED,
        topics.Effect.WIDENS,
        "1",
        "2",
        (Patch(text, ChangeKind.CHANGED, (f" {text}", f"-{text}", f"+{text}"), ""),),
    )
    built = subject(None, side(*facts, state=LockState.STALE, messages=(text,)), text)
    hostile = replace(built, root=text, changes=(*changes, patched))
    return Review(SideRef(text, "1" * 40), SideRef(text), (hostile,))


@functools.lru_cache(maxsize=8)
def large_review(subjects: int, changes: int, lines: int = 5) -> Review:
    """Build a large review in which every third subject widens access."""
    return review(*(_large(number, changes, lines) for number in range(subjects)), same=7)


def _large(number: int, changes: int, lines: int) -> Subject:
    kinds = (topics.TOOL, topics.LABEL, topics.LABEL)
    unchanged = Fact(topics.MODEL, "", "", "m")
    facts = [Fact(kinds[number % 3], "", f"n{number}-{index:04}", f"v{number}") for index in range(changes)]
    prompt = Fact(topics.PROMPT, "", "", "\n".join(f"line {line} of {number}" for line in range(lines)))
    return subject(side(unchanged), side(unchanged, prompt, *facts), f"team/runtime/agent-{number:04}")
