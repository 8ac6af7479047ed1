"""The tools that an agent offers to its model, including the one that reads skills."""

from __future__ import annotations

import json
import posixpath
import re
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, Literal
from uuid import uuid4

import yaml

from kagent_runtime.config import SkillConfig
from kagent_runtime.engine import Turn, TurnError, redact
from kagent_runtime.protocol import Activity
from kagent_runtime.skills import read_skill

TASK_SCHEMA: Final = {
    "type": "object",
    "properties": {
        "task": {"type": "string", "description": "The task, with all the context that it needs."}
    },
    "required": ["task"],
}

_SKILL_FILE: Final = "SKILL.md"


class ToolError(Exception):
    """A tool call failed. The model receives `message` as the result, and the turn continues."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


@dataclass(frozen=True, slots=True)
class AgentTool:
    """Something that the model can call: an MCP tool, a sub-agent or the skill loader.

    `call` raises ToolError to show an error to the model and continue, or TurnError to fail the whole task.
    """

    kind: Literal["tool", "skill", "shared", "dedicated"]
    name: str
    description: str
    schema: dict[str, Any]
    call: Callable[[dict[str, Any]], Awaitable[str]]
    needs_approval: bool = False

    async def invoke(self, arguments: dict[str, Any], turn: Turn, agent: str) -> str:
        """Run the tool, recording the start and end of the call as task events.

        If `needs_approval` is set, the caller must have obtained the user's approval.
        """
        name, detail = self._describe_call(arguments)
        activity = Activity(str(uuid4()), self.kind, name, "started", detail, agent)
        turn.report(activity)
        try:
            result = redact(await self.call(arguments))
        except (ToolError, TurnError) as error:
            error.message = redact(error.message)
            turn.report(replace(activity, phase="failed", detail=error.message))
            raise
        turn.report(replace(activity, phase="completed", detail=result))
        return result

    def _describe_call(self, arguments: Mapping[str, Any]) -> tuple[str, str]:
        if self.kind == "tool":
            return self.name, json.dumps(arguments, ensure_ascii=False)
        if self.kind == "skill":
            return str(arguments.get("name")), str(arguments.get("path") or "")
        return self.name, str(arguments.get("task", ""))


def require_unique_names(tools: Sequence[AgentTool]) -> None:
    """Raise TurnError if two tools have the same name.

    kagent-render cannot check this for a binding that allows all of a server's tools.
    """
    for name, count in Counter(tool.name for tool in tools).items():
        if count > 1:
            raise TurnError(
                "TOOL_NAME_CONFLICT",
                f"the agent has more than one tool named `{name}`",
                "list the tools of each MCP server in the AgentTemplate, so that each name occurs once",
            )


def task_argument(arguments: Mapping[str, Any]) -> str:
    """Return the `task` text from a model's call to a sub-agent. Raise ToolError if there is none."""
    task = arguments.get("task")
    if not isinstance(task, str) or not task.strip():
        raise ToolError("`task` must be a non-empty string.")
    return task


def skill_tool(configs: Sequence[SkillConfig], directory: Path) -> AgentTool:
    """Build the `load_skill` tool, with which the model reads the files of the agent's skills.

    The files are checked against their digests and loaded into memory first, so a path that the model
    supplies cannot reach other files.
    """
    skills = {config.name: _read_verified(config, directory) for config in configs}

    async def load(arguments: dict[str, Any]) -> str:
        files = skills.get(str(arguments.get("name")))
        if files is None:
            raise ToolError(f"No such skill. Available skills: {', '.join(skills)}")
        path = posixpath.normpath(str(arguments.get("path") or _SKILL_FILE))
        listing = f"Files in this skill: {', '.join(files)}"
        if path not in files:
            raise ToolError(f"No such file. {listing}")
        try:
            text = files[path].decode()
        except UnicodeDecodeError:
            raise ToolError("This is not a text file.") from None
        return f"{text}\n\n{listing}" if path == _SKILL_FILE and len(files) > 1 else text

    catalog = "".join(f"\n- {name}: {_skill_description(files)}" for name, files in skills.items())
    schema = {
        "type": "object",
        "properties": {
            "name": {"type": "string", "enum": list(skills)},
            "path": {"type": "string", "description": f"A file in the skill. The default is {_SKILL_FILE}."},
        },
        "required": ["name"],
    }
    description = f"Read a skill's instructions before starting a task that it covers. Skills:{catalog}"
    return AgentTool("skill", "load_skill", description, schema, load)


def _read_verified(config: SkillConfig, directory: Path) -> dict[str, bytes]:
    files = read_skill(directory, config.digest)
    if files is None:
        raise TurnError(
            "SKILL_INVALID",
            f"skill `{config.name}` is missing or does not match its pinned digest",
            "send the message again, so that the server delivers a new copy",
        )
    return files


def _skill_description(files: Mapping[str, bytes]) -> str:
    """Return the `description` in the front matter of SKILL.md, which kagent-render has already validated."""
    front_matter = re.split(rb"(?m)^---[ \t]*$", b"\n".join(files[_SKILL_FILE].splitlines()), maxsplit=2)[1]
    return " ".join(yaml.load(front_matter, yaml.BaseLoader)["description"].split())  # noqa: S506 - only strings
