"""Builders for reviews, including very large ones and ones with hostile text."""

from __future__ import annotations

import functools
from dataclasses import replace

from kagent_review.access.findings import Fact
from kagent_review.access.steps import Step
from kagent_review.diff.edits import compare_values

from kagent_render.review.changes import Change, ChangeKind, EditedItem, Patch
from kagent_render.review.model import (
    LockState,
    Review,
    SideRef,
    Subject,
    SubjectSnapshot,
    SubjectType,
    make_subject,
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


def side(state: LockState = LockState.CURRENT, messages: tuple[str, ...] = ()) -> SubjectSnapshot:
    return SubjectSnapshot(state, messages)


def edited(old: object, new: object, name: str = PAIR) -> Subject:
    """Build an agent whose manifest has changed."""
    manifest = EditedItem("Agent", name.rpartition("/")[2], "team", "agents.yaml", 1)
    return Subject(
        SubjectType.AGENT,
        name,
        "",
        ChangeKind.CHANGED,
        tuple(compare_values(manifest.title, old, new, (), manifest)),
    )


def subject(
    before: SubjectSnapshot | None,
    after: SubjectSnapshot | None,
    name: str = PAIR,
    subject_type: SubjectType = SubjectType.AGENT,
) -> Subject:
    """Compare two snapshots that are expected to differ."""
    result = make_subject(subject_type, name, "", before, after, ())
    assert result is not None
    return result


def review(*subjects: Subject, same: int = 0) -> Review:
    """Build a review with `same` unchanged pairs."""
    return Review(BASE, HEAD, subjects, {SubjectType.AGENT: same})


def hostile_review(text: str) -> Review:
    """Build a review that has `text` in every name, value, message and path."""
    patch = Patch(text, ChangeKind.CHANGED, (f" {text}", f"-{text}", f"+{text}"))
    fields = [(), (text,), ("subAgents", text), ("tools", text, "approval", text)]
    changes = [
        Change("edit", text, ChangeKind.ADDED, field=field, after=text, place=text) for field in fields
    ]
    changes.append(
        Change("edit", text, ChangeKind.CHANGED, field=("skills", text), patches=(patch,), detail=text)
    )
    changes = [replace(change, manifest=EditedItem(text, text, text, text, 1)) for change in changes]
    fact = Fact(text, tools=(text,), via=(Step(text),), notes=(text,))
    changes.append(Change("ability", text, ChangeKind.ADDED, fact=fact))
    hostile = replace(
        subject(None, side(LockState.STALE, (text,)), text), project=text, changes=tuple(changes)
    )
    return Review(SideRef(text, "1" * 40), SideRef(text), (hostile,), causes=(text,))


@functools.lru_cache(maxsize=8)
def large_review(subjects: int, changes: int, lines: int = 5) -> Review:
    """Build a large review in which every third subject widens access."""
    return review(*(_large(number, changes, lines) for number in range(subjects)), same=7)


def _large(number: int, changes: int, lines: int) -> Subject:
    fields = {
        "labels" if number % 3 else "spec": {f"n{number}-{index:04}": number for index in range(changes)}
    }
    prompt = "\n".join(f"line {line} of {number}" for line in range(lines))
    return edited({"prompt": ""}, {"prompt": prompt, **fields}, f"team/runtime/agent-{number:04}")
