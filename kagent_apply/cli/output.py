"""Instances, shares and pairs as rows and fields.

Tables for people: columns that line up, coloured on a terminal, and nothing in them that moves it.

Times as people read them.

Prints replies: tables for people, protojson and YAML of it for programs.
"""

from __future__ import annotations

import json
import unicodedata
from dataclasses import dataclass
from datetime import UTC
from textwrap import wrap
from typing import TYPE_CHECKING, Final

from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from kagent_render.diagnostics.text import printable

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from google.protobuf.message import Message
    from google.protobuf.timestamp_pb2 import Timestamp

    from kagent_apply.api.gitops.v1alpha1 import revisions_pb2


_STATE_STYLES: Final = {"READY": "good", "FAILED": "bad", "CREATING": "busy", "DELETING": "busy"}
_UNKNOWN: Final = "?"

_GAP: Final = "  "
_COLOURS: Final = {"good": "32", "bad": "31", "busy": "33", "dim": "2", "head": "1"}

_UNITS: Final = ((86_400, "d"), (3_600, "h"), (60, "m"))


def format_instances(
    instances: Sequence[api.AgentInstance], now: datetime, screen: Screen, *, creators: bool
) -> str:
    """Instances as a table, with the revisions that they are of, and their creators where these differ."""
    headers = ["ID", "HARNESS", "TEMPLATE", "REVISION", "STATE", *(["CREATOR"] if creators else []), "AGE"]
    rows = [_instance_row(instance, now, creators=creators) for instance in instances]
    return format_table(headers, rows, screen, ("HARNESS", "REVISION", "AGE"))


def _instance_row(instance: api.AgentInstance, now: datetime, *, creators: bool) -> list[Cell]:
    return [
        Cell(instance.id),
        Cell(instance.harness.name),
        Cell(instance.agent_template.name),
        Cell(_shorten_revision(instance.prepared_revision), "dim"),
        _state_cell(instance),
        *([Cell(instance.creator)] if creators else []),
        Cell(format_age(_to_datetime(instance.created_at), now)),
    ]


def format_instance(instance: api.AgentInstance, now: datetime, screen: Screen) -> str:
    """One instance with all that is told of it."""
    labels = [f"{key}={instance.labels[key]}" for key in sorted(instance.labels)]
    return format_fields(
        [
            ("id", Cell(instance.id)),
            ("agent", Cell(f"{instance.namespace}/{instance.harness.name}/{instance.agent_template.name}")),
            ("state", _state_cell(instance)),
            ("failure", Cell(_format_failure(instance), "bad")),
            ("creator", Cell(instance.creator)),
            ("revision", Cell(instance.prepared_revision)),
            ("address", Cell(instance.a2a_authority)),
            *(("" if number else "labels", Cell(label)) for number, label in enumerate(labels)),
            ("created", Cell(format_time(_to_datetime(instance.created_at), now))),
            ("updated", Cell(format_time(_to_datetime(instance.updated_at), now))),
        ],
        screen,
    )


def format_shares(shares: Sequence[api.AgentInstanceShare], now: datetime, screen: Screen) -> str:
    """Shares as a table."""
    rows = [
        [
            Cell(share.id),
            Cell(_format_permission(share.permission)),
            Cell(format_age(_to_datetime(share.created_at), now)),
        ]
        for share in shares
    ]
    return format_table(["ID", "PERMISSION", "AGE"], rows, screen)


def format_share(share: api.AgentInstanceShare, token: str, now: datetime, screen: Screen) -> str:
    """A new share with its token."""
    return format_fields(
        [
            ("id", Cell(share.id)),
            ("instance", Cell(share.agent_instance_id)),
            ("permission", Cell(_format_permission(share.permission))),
            ("created", Cell(format_time(_to_datetime(share.created_at), now))),
            ("token", Cell(token, "busy")),
        ],
        screen,
    )


def format_pairs(pairs: Sequence[revisions_pb2.Pair], screen: Screen) -> str:
    """Pairs as a table: what serves, what is committed, and why that is not the same.

    On a screen, problems are below the table: each of them is a sentence.
    """
    headers = ["NAMESPACE", "HARNESS", "TEMPLATE", "SERVING", "COMMITTED", "COMMIT", "PROBLEM"]
    rows = [_pair_row(pair) for pair in pairs]
    if screen.width is None:
        return format_table(headers, rows, screen)
    shown = format_table(headers[:-1], [row[:-1] for row in rows], screen, ("COMMIT", "COMMITTED"))
    return "\n".join([shown, *(_format_problem(pair, screen) for pair in pairs if pair.problem)])


def _format_problem(pair: revisions_pb2.Pair, screen: Screen) -> str:
    name = f"{pair.namespace}/{pair.harness}/{pair.agent_template}"
    return f"\n{format_cell(Cell(name, 'bad'), screen)}\n{format_paragraph(Cell(pair.problem), screen)}"


def _pair_row(pair: revisions_pb2.Pair) -> list[Cell]:
    current = bool(pair.serving) and pair.serving == pair.committed and not pair.problem
    return [
        Cell(pair.namespace),
        Cell(pair.harness),
        Cell(pair.agent_template),
        Cell(
            _shorten_revision(pair.serving) or "none",
            "good" if current else "busy" if pair.serving else "bad",
        ),
        Cell(_shorten_revision(pair.committed) or "none"),
        Cell(pair.commit[:12], "dim"),
        Cell(pair.problem, "bad"),
    ]


def _shorten_revision(revision: str) -> str:
    """Enough of an id to tell it from others: what names of ActorTemplates end with."""
    return revision.removeprefix("sha256:")[:12]


def _state_cell(instance: api.AgentInstance) -> Cell:
    """The state, and the operation that is under way."""
    states, operations = api.AgentInstanceState, api.AgentInstanceOperation
    state = states.Name(instance.state) if instance.state in states.values() else _UNKNOWN
    name = state.removeprefix("AGENT_INSTANCE_STATE_")
    if not instance.operation:
        return Cell(name, _STATE_STYLES.get(name, ""))
    operation = operations.Name(instance.operation) if instance.operation in operations.values() else _UNKNOWN
    return Cell(f"{name} ({operation.removeprefix('AGENT_INSTANCE_OPERATION_')})", "busy")


def _format_failure(instance: api.AgentInstance) -> str:
    return ": ".join(text for text in (instance.failure.reason, instance.failure.message) if text)


def _format_permission(permission: int) -> str:
    names = {
        api.AGENT_INSTANCE_SHARE_PERMISSION_READ_ONLY: "read-only",
        api.AGENT_INSTANCE_SHARE_PERMISSION_READ_WRITE: "read-write",
    }
    return names.get(permission, _UNKNOWN)  # type: ignore[call-overload, no-any-return, unused-ignore]


def _to_datetime(stamp: Timestamp) -> datetime:
    return stamp.ToDatetime(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Cell:
    """A text, and what it means: `good`, `bad`, `busy`, `dim` or nothing."""

    text: str
    style: str = ""


@dataclass(frozen=True, slots=True)
class Screen:
    """What a table is for: its columns, None where nobody looks at it, and whether it may be coloured."""

    width: int | None
    colour: bool


def format_table(
    head: Sequence[str], rows: Sequence[Sequence[Cell]], screen: Screen, dispensable: Sequence[str] = ()
) -> str:
    """Rows below their heads, each column as wide as its widest text.

    While that is wider than the screen, the next of the `dispensable` columns is left out.
    """
    lines = [[Cell(text, "head") for text in head], *rows]
    widths = _widths(lines)
    if screen.width is not None and sum(widths) + len(_GAP) * (len(head) - 1) > screen.width and dispensable:
        left = [column for column, text in enumerate(head) if text != dispensable[0]]
        chosen = [[row[column] for column in left] for row in rows]
        return format_table([head[column] for column in left], chosen, screen, dispensable[1:])
    return "\n".join(_line(line, widths, screen) for line in lines)


def _widths(lines: Sequence[Sequence[Cell]]) -> list[int]:
    return [max(_width(line[column].text) for line in lines) for column in range(len(lines[0]))]


def format_fields(pairs: Sequence[tuple[str, Cell]], screen: Screen) -> str:
    """One thing, a field on each line; fields without a text are left out.

    A sentence that is wider than the screen goes on below itself. A word that is, such as an address, is
    below its name in one piece, so that it can be copied.
    """
    shown = [(name, cell) for name, cell in pairs if cell.text]
    widths = [max((len(name) for name, _ in shown), default=0), 0]
    room = None if screen.width is None else screen.width - widths[0] - len(_GAP)
    return "\n".join(
        line for name, cell in shown for line in _field(Cell(name, "head"), cell, widths, room, screen)
    )


def _field(name: Cell, cell: Cell, widths: Sequence[int], room: int | None, screen: Screen) -> list[str]:
    lines = _lines(cell, room)
    if room is not None and any(_width(line.text) > room for line in lines):
        return [*([format_cell(name, screen)] if name.text else []), format_paragraph(cell, screen)]
    names = [name, *[Cell("")] * (len(lines) - 1)]
    return [_line(pair, widths, screen) for pair in zip(names, lines, strict=True)]


def format_paragraph(cell: Cell, screen: Screen) -> str:
    """A sentence below a heading, wrapped between its words."""
    room = None if screen.width is None else screen.width - len(_GAP)
    return "\n".join(_GAP + format_cell(line, screen) for line in _lines(cell, room))


def _lines(cell: Cell, room: int | None) -> list[Cell]:
    """The words of a text in lines of a width; one that is wider has a line of its own."""
    text = printable(cell.text)
    if room is None or _width(text) <= room:
        return [Cell(text, cell.style)]
    lines = wrap(text, max(room, 1), break_long_words=False, break_on_hyphens=False)
    return [Cell(line, cell.style) for line in lines]


def _line(cells: Sequence[Cell], widths: Sequence[int], screen: Screen) -> str:
    texts = [format_cell(cell, screen) for cell in cells]
    padded = [
        text + " " * (width - _width(cell.text))
        for text, cell, width in zip(texts[:-1], cells[:-1], widths[:-1], strict=True)
    ]
    return _GAP.join([*padded, texts[-1]]).rstrip()


def format_cell(cell: Cell, screen: Screen) -> str:
    """A text as it is printed."""
    text = printable(cell.text)
    return f"\033[{_COLOURS[cell.style]}m{text}\033[0m" if screen.colour and cell.style and text else text


def _width(text: str) -> int:
    """Columns of a terminal: letters of East Asia take two."""
    if text.isascii():
        return len(text)
    return sum(2 if unicodedata.east_asian_width(letter) in "WF" else 1 for letter in printable(text))


def format_age(then: datetime, now: datetime) -> str:
    """How long ago something was, in its largest unit: `45s`, `3m`, `2h`, `5d`."""
    seconds = max(0, int((now - then).total_seconds()))
    for size, unit in _UNITS:
        if seconds >= size:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"


def format_time(then: datetime, now: datetime) -> str:
    """A time in UTC, and how long ago it was."""
    return f"{then:%Y-%m-%d %H:%M:%S} UTC, {format_age(then, now)} ago"


def serialize_response(reply: Message, output: str) -> str:
    """A reply in protojson, or that as YAML."""
    from google.protobuf.json_format import MessageToDict

    values = MessageToDict(reply)
    if output == "json":
        return json.dumps(values, indent=2, ensure_ascii=True)
    import yaml

    return yaml.safe_dump(values, sort_keys=False, allow_unicode=False).rstrip("\n")
