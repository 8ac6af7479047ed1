"""Turn the turns of a conversation, from `Client.get_turn`, into a transcript or a new test case."""

from __future__ import annotations

import json
import os
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import kagent_render
from kagent_apply.errors import ConfigError
from kagent_local.backend.secrets import Secrets
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.manifests.agent_tests import Transcript, file_name
from kagent_render.manifests.paths import TEST_DIRECTORY
from kagent_render.manifests.redaction.credentials import redact_secrets
from kagent_render.manifests.toolpins import PinnedTool
from kagent_runtime.engine import redact
from kagent_runtime.protocol.attachments import LABEL

Json = dict[str, Any]

_MAX_RESULT_LENGTH: Final = 120
_MAX_KEY_WORDS: Final = 4
_NO_DATA: Final = {"error": "No data is available for this call."}


def walk_calls(turns: Iterable[Json]) -> Iterator[Json]:
    """Yield every call, including those of Dedicated agents. Loading a skill appears as `load_skill`."""
    for turn in turns:
        for call in turn["calls"]:
            yield _name_skill(call)
            if "turn" in call:
                yield from walk_calls([call["turn"]])


def _name_skill(call: Json) -> Json:
    if call["kind"] != "skill":
        return call
    path = call["arguments"] if call["arguments"]["path"] else {}
    return call | {"name": "load_skill", "arguments": {"name": call["name"], **path}}


def remove_secrets(data: Any, secrets: Secrets, others: Iterable[str] = ()) -> Any:
    """Return JSON data without API keys, the user's Secrets and secret variables, or any of `others`."""
    known = [value.decode(errors="replace") for value in secrets.values.values()]
    known += [value for value in os.environ.values() if redact(value) != value]
    return redact_secrets(data, [*known, *others])


def summarize_turn(turn: Json) -> Json:
    """Return a turn's messages and calls, omitting details such as IDs that change on every run."""
    calls = []
    for call in map(_name_skill, turn["calls"]):
        arguments = json.dumps(call["arguments"], ensure_ascii=False, sort_keys=True)
        entry: Json = {"call": f"{call['name']} {arguments}"}
        if call["agent"]:
            entry["by"] = call["agent"]
        if call["approval"]:
            entry["approval"] = "approved" if call["approval"]["approved"] else "denied"
        if "turn" in call:
            entry |= {key: value for key, value in summarize_turn(call["turn"]).items() if key != "user"}
        elif call["result"] is not None and (call["kind"] != "skill" or call["status"] == "failed"):
            text = " ".join(call["result"].split())
            is_cut = len(text) > _MAX_RESULT_LENGTH and call["kind"] == "tool"
            entry["error" if call["status"] == "failed" else "result"] = (
                f"{text[:_MAX_RESULT_LENGTH]}…" if is_cut else text
            )
        calls.append(entry)
    return {
        "user": turn["message"],
        **({"calls": calls} if calls else {}),
        "reply": turn["reply"],
    }


def format_transcript(transcript: Transcript) -> str:
    """Return the content of a transcript's file."""
    content = transcript.model_dump(by_alias=True, exclude_defaults=True)
    return f"# Written by `kagent-apply test`.\n{dump_yaml(content)}"


def save_case(
    project: Path, pair: str, name: str, turns: Sequence[Json], offered: Mapping[str, PinnedTool]
) -> str:
    """Write a conversation as a new test file, and return its path in the project.

    A real model varies its words, arguments and lookups, so the test checks only that the same tools are
    called and that the reply has a key word. `offered` has the agent's pinned tools, by name.

    Raises:
        ConfigError: The conversation is empty, or the name is unusable or taken.
        RenderError: The file cannot be written.
    """
    if not turns or not file_name(name):
        raise ConfigError(
            "the chat is empty or the test has no name", "send a message, then type `/save-test NAME`"
        )
    if any(LABEL.search(turn["message"]) for turn in turns):
        raise ConfigError("a test cannot hold an image or PDF", "type `/new`, and describe the file in words")
    checked = kagent_render.Project.open(project).check()
    names, tests = checked.names, checked.tests
    agent = next(
        (names.format(result.pair) for result in checked.pairs if is_previewed_as(str(result.pair), pair)),
        pair,
    )
    path = "/".join([TEST_DIRECTORY, *map(file_name, agent.split("/")), f"{file_name(name)}.yaml"])
    taken = {file_name(case.spec.name) for case in tests.cases.values() if case.agent == agent}
    if file_name(name) in taken or (project / path).exists():
        raise ConfigError(f"the agent already has a test named `{file_name(name)}`", "choose another name")
    tests.write(path, dump_yaml({"name": agent, "cases": [_build_case(name, turns, offered)]}))
    return path


def _build_case(name: str, turns: Sequence[Json], offered: Mapping[str, PinnedTool]) -> Json:
    calls = list(walk_calls(turns))
    approvals = {
        call["name"]: "approve" if call["approval"]["approved"] else "deny"
        for call in calls
        if call["approval"]
    }
    inputs = {
        "messages": [turn["message"] for turn in turns],
        "tools": _build_mocks(calls, offered),
        "approvals": approvals,
    }
    called = dict.fromkeys(call["name"] for call in calls if call["status"] == "completed")
    evaluators: list[Json] = [{"Called": tool} for tool in called]
    evaluators += ({"ApprovalRequested": tool} for tool in approvals)
    evaluators.append({"Matches": _build_reply_pattern(turns[-1], calls)})
    return {
        "name": name,
        "inputs": {key: value for key, value in inputs.items() if value},
        "evaluators": evaluators,
    }


def _build_reply_pattern(turn: Json, calls: Sequence[Json]) -> str:
    """Match any of a reply's longest words, preferring those that the agent learned from its tools."""

    def list_words(text: str) -> set[str]:
        return set(re.findall(r"\w[\w-]{3,}|\d+", text.lower()))

    words = list_words(turn["answer"]) - list_words(turn["message"])
    learned = words & list_words(" ".join(call["result"] or "" for call in calls if call["kind"] != "skill"))
    longest = sorted(learned or words, key=lambda word: (-len(word), word))[:_MAX_KEY_WORDS]
    return "(?i)" + ("|".join(longest) or re.escape(turn["answer"]) or "^$")


def is_previewed_as(pair: str, previewed: str) -> bool:
    """Return whether two names mean the same agent. Local runs name a 0.x agent `NAMESPACE/local/NAME`."""
    namespace, *_, name = pair.split("/")
    return previewed in (pair, f"{namespace}/local/{name}")


def _build_mocks(calls: Sequence[Json], offered: Mapping[str, PinnedTool]) -> Json:
    """Build a mock from each tool result. Add `when` conditions if a tool's calls had different arguments."""
    by_tool = defaultdict[str, list[Json]](list)
    for call in calls:
        if call["kind"] != "tool" or call["status"] not in ("completed", "failed"):
            continue
        # If two servers have a tool of this name, the mock must name its server.
        is_ambiguous = any(
            other["name"] == call["name"] and other["server"] != call["server"] for other in calls
        )
        mock = {
            "when": call["arguments"],
            "error" if call["status"] == "failed" else "result": call["result"],
        }
        by_tool[f"{call['server']}/{call['name']}" if is_ambiguous else call["name"]].append(mock)
    for mocks in by_tool.values():
        mocks.sort(key=lambda mock: -len(mock["when"]))  # The first match wins.
        if all(mock["when"] == mocks[0]["when"] for mock in mocks):
            for mock in mocks:
                del mock["when"]
    # Another lookup is harmless. A tool that changes something keeps failing the test if it has no mock.
    for name, tool in offered.items():
        if tool.access == "read-only" and all(mock.get("when") for mock in by_tool[name]):
            by_tool[name].append(_NO_DATA)
    return dict(by_tool)
