"""Decide what the `kagent-apply` commands show of each resource: instances, tasks, checkpoints and agents.

Each function chooses the columns or fields of one view, and returns the text that `tables.py` lays out. On a
terminal, IDs may be shortened to their last characters. When the output is piped, they are printed in full.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from google.protobuf.json_format import MessageToDict
from google.protobuf.timestamp_pb2 import Timestamp

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2
from kagent_apply.api.names import shorten_names
from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from kagent_apply.api.v1alpha1.checkpoints_pb2 import Checkpoint
from kagent_apply.cli.tables import (
    Cell,
    Screen,
    excerpt,
    format_fields,
    format_note,
    format_table,
    measure_table,
    shorten_columns,
)

if TYPE_CHECKING:
    from a2a.types.a2a_pb2 import Task

_STATE_STYLES: Final = {
    "COMPLETED": "green",
    "WORKING": "yellow",
    "INPUT_REQUIRED": "yellow",
    "READY": "green",
    "FAILED": "red",
    "CREATING": "yellow",
    "DELETING": "yellow",
}
_ACTIVITIES: Final = {
    api.AGENT_INSTANCE_ACTIVITY_RUNNING: Cell("running", "green"),
    api.AGENT_INSTANCE_ACTIVITY_WAITING: Cell("waiting", "yellow"),
    api.AGENT_INSTANCE_ACTIVITY_NEEDS_INPUT: Cell("needs input", "yellow"),
    api.AGENT_INSTANCE_ACTIVITY_IDLE: Cell("idle"),
    api.AGENT_INSTANCE_ACTIVITY_PAUSED: Cell("paused", "dim"),
}
_UNKNOWN: Final = "?"

_SHORT_ID_LENGTH: Final = 8
"""How many characters to keep from the end of an ID when it is shortened."""

_UNITS: Final = ((86_400, "d"), (3_600, "h"), (60, "m"))


def format_instances(
    instances: Sequence[api.AgentInstance],
    now: datetime,
    screen: Screen,
    *,
    creators: bool,
    namespaces: bool = False,
    notes: Mapping[str, str] | None = None,
) -> str:
    """Format a table of instances, optionally with CREATOR and NAMESPACE columns. `notes` is keyed by ID.

    If a terminal is too narrow, IDs are shortened to their last characters, which every command accepts.
    """
    is_shown = {"NAMESPACE": namespaces, "CREATOR": creators, "NOTE": bool(notes)}
    is_shown["END-USER"] = creators and any(instance.end_user for instance in instances)
    columns = (
        "NAMESPACE",
        "ID",
        "HARNESS",
        "AGENT",
        "REVISION",
        "STATE",
        "ACTIVITY",
        "CREATOR",
        "END-USER",
        "AGE",
        "USED",
        "NOTE",
    )
    headers = [header for header in columns if is_shown.get(header, True)]
    rows = []
    for instance in instances:
        cells = {
            "NAMESPACE": Cell(instance.namespace),
            "ID": Cell(instance.id),
            "HARNESS": Cell(instance.harness.name),
            "AGENT": Cell(instance.agent_template.name),
            "REVISION": Cell(shorten_revision(instance.prepared_revision), "dim"),
            "STATE": _state_cell(instance),
            "ACTIVITY": _ACTIVITIES.get(instance.activity, Cell("-", "dim")),
            "CREATOR": Cell(instance.creator),
            "END-USER": Cell(instance.end_user or "-"),
            "AGE": Cell(format_age(instance.created_at, now)),
            "USED": Cell(format_age(instance.used_at, now) if instance.HasField("used_at") else "-"),
            "NOTE": Cell((notes or {}).get(instance.id, ""), "yellow"),
        }
        rows.append([cells[header] for header in headers])
    # `format_table` drops these columns in order, if it has to. The revision matters more than a whole ID,
    # but less than names that can be told apart.
    optional = ("HARNESS", "AGE", "USED", "REVISION")
    if screen.width and measure_table(headers, rows, without=("HARNESS", "AGE", "USED")) > screen.width:
        position = headers.index("ID")
        for row in rows:
            row[position] = Cell(row[position].text[-_SHORT_ID_LENGTH:])
        excess = measure_table(headers, rows, without=optional) - screen.width
        shorten_columns(headers, rows, ("NAMESPACE", "AGENT", "CREATOR", "END-USER"), excess)
    return format_table(headers, rows, screen, optional)


def format_instance(instance: api.AgentInstance, now: datetime, screen: Screen) -> str:
    """Format the details of one instance."""
    label_lines: list[tuple[str, Cell]] = []
    for key in sorted(instance.labels):
        heading = "" if label_lines else "labels"  # Each label has a line, but only the first has a heading.
        label_lines.append((heading, Cell(f"{key}={instance.labels[key]}")))
    failure = ": ".join(filter(None, (instance.failure.reason, instance.failure.message)))
    return format_fields(
        [
            ("id", Cell(instance.id)),
            ("agent", Cell(f"{instance.namespace}/{instance.agent_template.name}")),
            ("harness", Cell(instance.harness.name)),
            ("state", _state_cell(instance)),
            ("failure", Cell(failure, "red")),
            ("creator", Cell(instance.creator)),
            ("end user", Cell(instance.end_user)),
            ("revision", Cell(instance.prepared_revision)),
            ("note", Cell("this revision was withdrawn" if instance.withdrawn else "", "yellow")),
            ("address", Cell(instance.a2a_authority)),
            *label_lines,
            ("created", Cell(format_time(instance.created_at, now))),
            ("updated", Cell(format_time(instance.updated_at, now))),
            ("used", Cell(format_time(instance.used_at, now) if instance.HasField("used_at") else "")),
        ],
        screen,
    )


def format_tasks(tasks: Sequence[Task], now: datetime, screen: Screen) -> str:
    """Format a table of tasks. Each row shows the first words of the message and of the reply or error."""
    from kagent_runtime.protocol.usage import read_usage  # Imported late so that --help needs no extra.

    # MESSAGE and REPLY share the room that the other columns leave. Of those, only STATE is measured.
    other_columns = 29 + max([9, *(len(format_task_state(task)) for task in tasks)])
    width = max(12, ((screen.width or 160) - other_columns) // 2)
    rows = []
    for task in tasks:
        state = format_task_state(task)
        message = Cell("(private)", "dim")
        if task.history:
            message = Cell(excerpt(" ".join(part.text for part in task.history[0].parts), width))
        reply = "".join(part.text for artifact in task.artifacts for part in artifact.parts)
        lost = "(forgotten in a crash) " if "kagent.dev/lost" in task.metadata.fields else ""
        error = "".join(part.text for part in task.status.message.parts)
        tokens = read_usage(task.metadata).total["totalTokens"]
        rows.append(
            [
                Cell(_format_id(task.id, screen), "dim"),
                Cell(state, _STATE_STYLES.get(state, "")),
                Cell(format_age(task.status.timestamp, now)),
                Cell(f"{tokens:,}" if tokens else "-"),
                message,
                Cell(excerpt(lost + (error or reply), width)),
            ]
        )
    return format_table(["TASK", "STATE", "AGE", "TOKENS", "MESSAGE", "REPLY"], rows, screen)


def format_task_state(task: Task) -> str:
    """Return the name of a task's state, such as `COMPLETED`."""
    return str(MessageToDict(task.status).get("state", _UNKNOWN)).removeprefix("TASK_STATE_")


def _format_id(identifier: str, screen: Screen) -> str:
    """Return the end of an ID on a terminal, and the whole ID if the output is piped."""
    return identifier[-_SHORT_ID_LENGTH:] if screen.width else identifier


def format_checkpoints(checkpoints: Sequence[Checkpoint], now: datetime, screen: Screen) -> str:
    """Format a table of checkpoints. On a terminal, the IDs of instances and tasks are shortened."""
    rows = [
        [
            Cell(checkpoint.id),
            Cell(checkpoint.namespace),
            Cell(_format_id(checkpoint.agent_instance_id, screen)),
            Cell(_format_id(checkpoint.head_task_id, screen) or "none", "dim"),
            Cell(format_age(checkpoint.created_at, now)),
            Cell("withdrawn" if checkpoint.withdrawn else "", "yellow"),
        ]
        for checkpoint in checkpoints
    ]
    return format_table(
        ["ID", "NAMESPACE", "INSTANCE", "LAST-TASK", "AGE", *_note_header(checkpoints)],
        rows,
        screen,
        ("LAST-TASK",),
    )


def format_all_checkpoints(checkpoints: Sequence[Checkpoint], now: datetime, screen: Screen) -> str:
    """Format a table of checkpoints for an operator, with their owners and the revisions that they pin."""
    has_end_users = any(checkpoint.end_user for checkpoint in checkpoints)
    rows = []
    for checkpoint in checkpoints:
        row = [
            Cell(_format_id(checkpoint.id, screen)),
            Cell(checkpoint.namespace),
            Cell(checkpoint.agent_template.name),
            Cell(shorten_revision(checkpoint.prepared_revision), "dim"),
            Cell(checkpoint.creator),
        ]
        if has_end_users:
            row.append(Cell(checkpoint.end_user or "-"))
        row.append(Cell(format_age(checkpoint.created_at, now)))
        row.append(Cell("withdrawn" if checkpoint.withdrawn else "", "yellow"))
        rows.append(row)
    owner_headers = ["CREATOR", "END-USER"] if has_end_users else ["CREATOR"]
    return format_table(
        ["ID", "NAMESPACE", "AGENT", "REVISION", *owner_headers, "AGE", *_note_header(checkpoints)],
        rows,
        screen,
        ("AGE",),
    )


def _note_header(checkpoints: Sequence[Checkpoint]) -> list[str]:
    """Return the header of the column of notes, which is shown only if a checkpoint has one."""
    return ["NOTE"] if any(checkpoint.withdrawn for checkpoint in checkpoints) else []


def format_checkpoint(checkpoint: Checkpoint, now: datetime, screen: Screen) -> str:
    """Format the details of one checkpoint."""
    return format_fields(
        [
            ("id", Cell(checkpoint.id)),
            ("namespace", Cell(checkpoint.namespace)),
            ("instance", Cell(checkpoint.agent_instance_id)),
            ("last task", Cell(checkpoint.head_task_id or "none")),
            ("note", Cell("its revision was withdrawn" if checkpoint.withdrawn else "", "yellow")),
            ("created", Cell(format_time(checkpoint.created_at, now))),
        ],
        screen,
    )


def format_tokens(used: Mapping[str, int]) -> str:
    """Format a task's token usage. The count of output tokens includes reasoning tokens."""
    return f"tokens: {used['inputTokens']:,} in, {used['totalTokens'] - used['inputTokens']:,} out"


def describe_kind(kind: str) -> str:
    """Return the user-facing word for a call's `kind`, such as a tool call or a sub-agent call."""
    return f"{kind.title()} sub-agent" if kind in ("shared", "dedicated") else kind


def format_pairs(pairs: Sequence[revisions_pb2.Pair], screen: Screen) -> str:
    """Format a table of agents and their revisions.

    On a terminal, each agent's error message goes below the table instead of in a column, because it can be
    long.
    """
    source = "CLUSTER-DIGEST" if any(pair.cluster_digest for pair in pairs) else "COMMIT"
    headers = ["NAMESPACE", "HARNESS", "AGENT", "SERVING", "COMMITTED", source, "PROBLEM"]
    rows = [_pair_row(pair) for pair in pairs]
    if screen.width is None:
        return format_table(headers, rows, screen)
    table = format_table(headers[:-1], rows, screen, (source, "COMMITTED"))
    names = shorten_names([f"{pair.namespace}/{pair.harness}/{pair.agent_template}" for pair in pairs])
    blocks = [table]
    for name, pair in zip(names, pairs, strict=True):
        problem = _describe_problem(pair)
        if problem:
            blocks.append(format_note(Cell(name, "red"), problem, screen))
    return "\n".join(blocks)


def _describe_problem(pair: revisions_pb2.Pair) -> str:
    failure = pair.last_failure and f"the last task failed: {pair.last_failure}"
    return "; ".join(filter(None, (pair.problem, failure, pair.slowdown)))


def _pair_row(pair: revisions_pb2.Pair) -> list[Cell]:
    if not pair.serving:
        serving_style = "red"  # There is no revision to create an instance from.
    elif pair.serving != pair.committed or _describe_problem(pair):
        serving_style = "yellow"  # A revision is served, but it is not the committed one or it has a problem.
    else:
        serving_style = "green"
    return [
        Cell(pair.namespace),
        Cell(pair.harness),
        Cell(pair.agent_template),
        Cell(shorten_revision(pair.serving) or "none", serving_style),
        Cell(shorten_revision(pair.committed) or "none"),
        Cell((pair.commit or pair.cluster_digest)[:12], "dim"),
        Cell(_describe_problem(pair), "red"),
    ]


def shorten_revision(revision: str) -> str:
    """Shorten a revision digest to its first 12 hexadecimal digits, as in ActorTemplate names."""
    return revision.removeprefix("sha256:")[:12]


def _state_cell(instance: api.AgentInstance) -> Cell:
    """Return an instance's state, followed by any operation that is in progress, as in `READY (SUSPEND)`."""
    states, operations = api.AgentInstanceState, api.AgentInstanceOperation
    # A newer server may send enum values that this client does not know.
    state = states.Name(instance.state) if instance.state in states.values() else _UNKNOWN
    name = state.removeprefix("AGENT_INSTANCE_STATE_")
    if not instance.operation:
        return Cell(name, _STATE_STYLES.get(name, ""))
    operation = operations.Name(instance.operation) if instance.operation in operations.values() else _UNKNOWN
    return Cell(f"{name} ({operation.removeprefix('AGENT_INSTANCE_OPERATION_')})", "yellow")


def format_age(then: Timestamp, now: datetime) -> str:
    """Format the elapsed time in its largest unit, such as `45s`, `3m`, `2h` or `5d`."""
    seconds = max(0, int((now - then.ToDatetime(UTC)).total_seconds()))
    for size, unit in _UNITS:
        if seconds >= size:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"


def format_time(then: Timestamp, now: datetime) -> str:
    """Format a UTC time followed by its age."""
    return f"{then.ToDatetime(UTC):%Y-%m-%d %H:%M:%S} UTC, {format_age(then, now)} ago"
