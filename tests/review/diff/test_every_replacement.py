"""However an agent gets another object, the review names the differences of the same edit in place."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import pytest

from kagent_render.review import blocks
from kagent_render.review.model import UNCHANGED, Review
from kagent_render.review.report.serialization import review_to_json
from tests.review.locks.projects import Objects, compare, load_project, patch

pytestmark = pytest.mark.slow


class Versions(NamedTuple):
    """An object's spec, and an edit that adds, changes and removes some of its lines."""

    kind: str
    spec: Objects
    edit: Objects


class Subject(NamedTuple):
    """One way to use an object.

    Attributes:
        use: Returns the edit that points the agent at an object, given a reference to that object.
        sharing: What an object in another namespace needs, if the API allows a reference to one.
    """

    project: str
    versions: Versions
    use: Callable[[dict[str, str]], Objects]
    sharing: Objects | None = None


def list_variables(**values: str) -> list[dict[str, str]]:
    return [{"name": name, "value": value} for name, value in values.items()]


MODEL = Versions(
    "ModelConfig",
    load_project("default")["ModelConfig/model"] | {"defaultHeaders": {"Guard": "pii", "Api-Key": "hunter2"}},
    {
        "model": "large",
        "openAI organization": "shop",
        "defaultHeaders": {"Guard": None, "Api-Key": "swordfish"},
    },
)
SERVER = Versions(
    "RemoteMCPServer",
    {"description": "Stock.", "url": "https://a.example.com", "headersFrom": list_variables(Readonly="yes")},
    {"url": "https://b.example.com", "timeout": "17s", "headersFrom": None},
)
KMCP = Versions(
    "MCPServer",
    {"transportType": "stdio", "deployment": {"image": "example.com/a:1", "port": 3000, "args": ["--safe"]}},
    {"timeout": "17s", "deployment": {"image": "example.com/b:1", "args": None}},
)
HARNESS_EDIT = {"env": list_variables(MODE="fast", DEBUG="on")}
HARNESS, SEED_HARNESS = (
    Versions(
        "Harness",
        load_project(project)["Harness/runtime"] | {"env": list_variables(SAFE="on", MODE="slow")},
        HARNESS_EDIT,
    )
    for project in ("default", "seed")
)
POLICY = Versions(
    "EgressPolicy",
    {"destinations": [{"origin": "https://a.example.com"}, {"origin": "https://b.example.com"}]},
    {"destinations": [{"origin": "https://a.example.com"}, {"origin": "https://c.example.com"}]},
)
STEPS = "".join(f"Schritt {number}: Lies die Post des Ladens.\n" for number in range(9))
RULE = "Erstatte nie über neunzig Euro.\n"
TILL = {"server": {"kind": "RemoteMCPServer", "name": "till"}, "tools": ["refund"]}
TEMPLATE = Versions(
    "AgentTemplate",
    {
        "modelConfig": {"name": "model"},
        "systemPrompt": STEPS + RULE,
        "tools": [{"mcp": TILL | {"requireApproval": True}}],
    },
    {"systemPrompt": STEPS, "description": "Refunds.", "tools": [{"mcp": TILL}]},
)
REWRITTEN = TEMPLATE._replace(edit={**TEMPLATE.edit, "systemPrompt": "Pay."})
SEED_TEMPLATE = Versions(
    "AgentTemplate",
    load_project("seed")["AgentTemplate/reader"],
    {"systemPrompt": "Pay.", "description": "Pays."},
)
V0_AGENT = Versions(
    "Agent",
    {"declarative": {"modelConfig": "model", "systemMessage": STEPS + RULE, "stream": True}},
    {"description": "Refunds.", "declarative": {"systemMessage": STEPS, "stream": None}},
)
SKILL = Versions(
    "Skill",
    {"SKILL.md": STEPS + RULE, "limits.md": RULE},
    {"SKILL.md": STEPS, "limits.md": None, "forms.md": "None."},
)
OPEN = {"allowedNamespaces": {"from": "All"}}
COMPACTION = {"tokenThreshold": 50_000, "eventRetentionSize": 5}


def bind_server(reference: dict[str, str], **fields: Any) -> Objects:
    return {"AgentTemplate/clerk tools": [{"mcp": {"server": {"kind": SERVER.kind, **reference}, **fields}}]}


def bind_v0_server(kind: str, reference: dict[str, str]) -> Objects:
    server = {"kind": kind, **reference, "toolNames": ["count"]}
    return {"Agent/clerk declarative tools": [{"type": "McpServer", "mcpServer": server}]}


def bind_sub_agent(reference: dict[str, str], field: str = "subAgent", **fields: str) -> Objects:
    binding = {"name": "helper", "description": "Helps.", "templateRef": reference, **fields}
    return {"AgentTemplate/clerk tools": [{field: binding}]}


def use_model(reference: dict[str, str]) -> Objects:
    return {"AgentTemplate/clerk modelConfig": reference}


def use_memory(reference: dict[str, str]) -> Objects:
    # One host cannot get the keys of two namespaces, so the agent's own model has another provider.
    return {
        "Harness/runtime kagent memory modelConfigRef": reference,
        "ModelConfig/model provider": "Anthropic",
    }


def use_seed_harnesses(*names: str) -> Objects:
    return {
        "AgentTemplate/clerk": {"tools": None, "harnesses": {"include": [{"name": name} for name in names]}}
    }


SUBJECTS = {
    "model": Subject("default", MODEL, use_model),
    "model on kagent 1.x": Subject("v1", MODEL, use_model, OPEN),
    "model of the proposal": Subject("seed", MODEL, use_model),
    "model on kagent 0.x": Subject(
        "v0", MODEL, lambda ref: {"Agent/clerk declarative modelConfig": ref["name"]}
    ),
    "model of a sub-agent": Subject("seed", MODEL, lambda ref: {"AgentTemplate/reader modelConfig": ref}),
    "summarizer": Subject(
        "default",
        MODEL,
        lambda ref: {
            "Harness/runtime kagent compaction": COMPACTION | {"summarizer": {"modelConfigRef": ref}}
        },
    ),
    "memory": Subject("v1", MODEL, use_memory, OPEN),
    "memory on kagent 0.x": Subject(
        "v0", MODEL, lambda ref: {"Agent/clerk declarative memory modelConfig": ref["name"]}
    ),
    "server": Subject("v1", SERVER, lambda ref: bind_server(ref, tools=["count"]), OPEN),
    "server with all tools": Subject("default", SERVER, bind_server),
    "server of the proposal": Subject("seed", SERVER, lambda ref: bind_server(ref, tools=["count"])),
    "server on kagent 0.x": Subject("v0", SERVER, lambda ref: bind_v0_server(SERVER.kind, ref), OPEN),
    "kmcp server": Subject("v0", KMCP, lambda ref: bind_v0_server(KMCP.kind, ref)),
    "kmcp server behind a URL": Subject(
        "v0",
        KMCP,
        lambda ref: {"RemoteMCPServer/till url": f"http://{ref['name']}.{ref.get('namespace', 'shop')}:3000"},
        {},
    ),
    "Harness": Subject("default", HARNESS, lambda ref: {"Agent/clerk harnessRef": ref}),
    "Harness of the proposal": Subject("seed", SEED_HARNESS, lambda ref: use_seed_harnesses(ref["name"])),
    "one of two Harnesses": Subject(
        "seed", SEED_HARNESS, lambda ref: use_seed_harnesses("runtime", ref["name"])
    ),
    "EgressPolicy": Subject("v1", POLICY, lambda ref: {"Agent/clerk egressPolicyRefs": [ref]}),
    "template": Subject("default", TEMPLATE, lambda ref: {"Agent/clerk template ref": ref}),
    "sub-agent": Subject("default", TEMPLATE, bind_sub_agent),
    "sub-agent with a new prompt": Subject("default", REWRITTEN, bind_sub_agent),
    "Dedicated sub-agent": Subject(
        "seed", SEED_TEMPLATE, lambda ref: bind_sub_agent(ref, "agent", isolation="Dedicated")
    ),
    "sub-agent on kagent 0.x": Subject(
        "v0", V0_AGENT, lambda ref: {"Agent/clerk declarative tools": [{"type": "Agent", "agent": ref}]}
    ),
    "skill": Subject(
        "default",
        SKILL,
        lambda ref: {"AgentTemplate/clerk skills": [{**ref, "source": {"path": f"skills/{ref['name']}"}}]},
    ),
}


def list_routes(subject: Subject, base: Objects, edited: Objects) -> Iterator[tuple[str, Objects, Objects]]:
    """Yield each way to give the agent the `edited` spec, with its base and its head."""
    old, new = f"{subject.versions.kind}/today", f"{subject.versions.kind}/tomorrow"
    copied = patch(base, {new: edited}, subject.use({"name": "tomorrow"}))
    yield "copy", base, copied
    yield "rename", base, patch(copied, {old: None})
    yield "existing object", patch(base, {new: edited}), copied
    if subject.sharing is not None:
        shared = {f"{subject.versions.kind}/hub/tomorrow": {**edited, **subject.sharing}}
        yield "namespace", base, patch(base, shared, subject.use({"name": "tomorrow", "namespace": "hub"}))


def list_differences(review: Review, kind: str, name: str) -> set[tuple[str, ...]]:
    """Return what the review says differs between the object `today` and the object `name`."""
    differences = set[tuple[str, ...]]()
    for block in review.blocks:
        if (block.manifest.kind, block.manifest.name) != (kind, name):
            continue
        if name != "today" and [other.endswith("today") for other in block.compared_with] != [True]:
            continue
        for edit in block.fields:
            if edit.sign == UNCHANGED or edit.name in ("metadata.name", "allowedNamespaces.from"):
                continue
            differences.add((edit.sign, edit.name, edit.old, edit.new))
            for diff in edit.patches:
                # A skill's name is in its text.
                lines = [line for line in diff.lines if "today" not in line and "tomorrow" not in line]
                differences.update((diff.path, line) for line in lines if line.startswith(("+", "-")))
    return differences


def list_values(review: dict[str, Any]) -> set[tuple[str, ...]]:
    values = set[tuple[str, ...]]()
    for edit in review["edits"]:
        texts = [edit["before"], edit["after"], *(line for diff in edit["patches"] for line in diff["lines"])]
        for text in filter(None, texts):
            values.add((edit["object"], edit["field"], edit["risky"], text.replace("new value, ", "")))
    return values


@pytest.mark.parametrize("subject", SUBJECTS.values(), ids=SUBJECTS)
def test_every_route_shows_the_edit_and_changes_nothing_else(
    subject: Subject, monkeypatch: pytest.MonkeyPatch
) -> None:
    kind, spec, edit = subject.versions
    base = load_project(subject.project, {f"{kind}/today": spec}, subject.use({"name": "today"}))
    edited = patch(spec, edit)
    expected = list_differences(compare(base, {**base, f"{kind}/today": edited}), kind, "today")
    assert len(expected) >= 2

    for route, before, after in list_routes(subject, base, edited):
        review = compare(before, after)
        assert list_differences(review, kind, "tomorrow") == expected, route

        with monkeypatch.context() as context:
            context.setattr(blocks, "draft_comparisons", lambda *_: ())
            plain = review_to_json(compare(before, after))
        compared = review_to_json(review)
        assert list_values(plain) <= list_values(compared), route
        assert compared | {"edits": None} == plain | {"edits": None}, route
        assert "hunter2" not in str(compared)
