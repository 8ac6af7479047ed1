"""Builders for reviews, including very large ones and ones with hostile text."""

from __future__ import annotations

import functools
from dataclasses import replace

from kagent_render.review.changes import ChangeKind, EditedItem, Patch
from kagent_render.review.fields import describe_edit
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import AgentChange, Block, EditedField, Finding, Review, SideRef

BASE, HEAD = SideRef("main", "1" * 40), SideRef("the working tree")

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


def edited(old: dict[str, str], new: dict[str, str], name: str = "lead") -> Block:
    """Build the block of an agent whose lines have changed."""
    edits = [edit for line in new for edit in describe_edit(line, old.get(line), new[line], [])]
    return Block(EditedItem("Agent", name, "team", "agents.yaml", 1), "~", edits)


def review(*blocks: Block, same: int = 0) -> Review:
    """Build a review with `same` unchanged agents."""
    return Review(BASE, HEAD, (), blocks, same)


def hostile_review(text: str) -> Review:
    """Build a review that has `text` in every name, value, message and path."""
    patch = Patch(text, ChangeKind.CHANGED, (f" {text}", f"-{text}", f"+{text}"), text)
    long = replace(patch, lines=patch.lines * 9)
    edits = [EditedField(sign, text, text, text, (patch,), text) for sign in "~ "]
    edits += [EditedField(" ", text, new=text), EditedField("+", f"{text}s", patches=(long,))]
    finding = Finding(Rule.ABILITY, text, text, 1, None, (text,), (patch,), frozenset({text}))
    item = EditedItem(text, text, text, text, 1, text)
    block = Block(item, "~", edits, agents=[text, "other"], findings=[finding], effects=[text])
    block.compared_with = [text]
    agents = [AgentChange(text, None, "sha256:1")]
    return Review(SideRef(text, "1" * 40), SideRef(text), agents, [block], uncovered=[text])


@functools.lru_cache(maxsize=8)
def large_review(blocks: int, changes: int, lines: int = 5) -> Review:
    """Build a large review in which every third block has a risk."""
    large = review(*(_large(number, changes, lines) for number in range(blocks)), same=7)
    return replace(large, uncovered=[f"{'directory/' * 20}{number}.yaml" for number in range(changes)])


def _large(number: int, changes: int, lines: int) -> Block:
    fields = {f"n{number}-{index:04}": str(number) for index in range(changes)}
    prompt = "\n".join(f"line {line} of {number}" for line in range(lines))
    block = edited({"systemPrompt": ""}, {"systemPrompt": prompt, **fields}, f"agent-{number:04}")
    if number % 3 == 0:
        block.findings.append(Finding(Rule.WORKLOAD, "has a new setting", "agents.yaml", 1))
    return block
