"""Guess what the author of an invalid field meant, so that one edit can correct it.

A first draft is often written from memory of another framework. "Unknown field `command`" is true, but does
not say how kagent expresses the same wish. Each function in `_INTENTS` recognizes one such wish. If none
does, the hint shows the field's outline from the schema.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, Final

from pydantic import ValidationError

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field, walk_fields
from kagent_render.manifests.misplaced import find_homes, format_move_hint
from kagent_render.manifests.outline import format_outline, outline_if_needed
from kagent_render.manifests.problems import (
    SPEC,
    FieldProblem,
    Mistake,
    guess_field,
    list_fields,
    translate_error,
)
from kagent_render.manifests.prompt_hints import suggest_prompt_field
from kagent_render.manifests.schemas.base import StrictModel
from kagent_render.manifests.shape import find_field_shape

_ARTIFACT_KEYS: Final = frozenset({"git", "oci", "bucket", "image", "url", "repo", "repository"})
"""The fields, valid or not, which show that a skill comes from outside the repository."""


def choose_hint(document: Document, model: type[StrictModel], spec: Any, problem: FieldProblem) -> str:
    """Return the most specific hint for a problem. `spec` is that of `document`, with its defaults."""
    for recognize in _INTENTS:
        if hint := recognize(document, problem):
            return hint
    hint = _complete_hint(model, spec, problem)
    # Naming a Harness is only half of attaching to it, and the other half cannot be checked yet.
    is_malformed = problem.field == (*SPEC, "harnesses") and problem.mistake is Mistake.STRUCTURE
    if is_malformed or problem.meant == "harnesses":
        hint += (
            " (the template also needs the `metadata.labels` that this Harness admits in"
            " `allowedAgentTemplates: {selector: {matchLabels: {KEY: VALUE}}}`)"
        )
    return hint


def _suggest_remote_server(document: Document, problem: FieldProblem) -> str | None:
    """Recognize a binding of an MCPServer, which kagent 1.x cannot use."""
    reference = get_field(document.value, *problem.field[:-1])
    if problem.field[-2:] != ("server", "kind") or get_field(reference, "kind") != "MCPServer":
        return None
    name, namespace = get_field(reference, "name"), document.ref.namespace
    return (
        "bind this RemoteMCPServer instead, with the MCPServer's port:"
        f" {{apiVersion: {document.ref.api_version},"
        f" kind: RemoteMCPServer, metadata: {{name: {name}, namespace: {namespace}}},"
        f" spec: {{description: {name}, url: 'http://{name}.{namespace}.svc.cluster.local:3000/mcp'}}}}"
    )


def _suggest_prompt(document: Document, problem: FieldProblem) -> str | None:
    return None if problem.mistake is Mistake.PLACE else suggest_prompt_field(document, problem.field)


def _suggest_local_server(document: Document, problem: FieldProblem) -> str | None:
    """Recognize `command: npx`, with which MCP clients such as editors configure a stdio server."""
    if document.ref.kind != "RemoteMCPServer" or problem.field[1:] not in (("command",), ("args",)):
        return None
    option = f"--mcp {document.ref.name}=COMMAND"
    return f"set only the deployed server's `url`; to start one locally, use `kagent-apply run {option}`"


def _suggest_server_object(document: Document, problem: FieldProblem) -> str | None:
    """Recognize a server's `url` inside a binding. kagent keeps the address in an object of its own."""
    field = problem.field
    if "tools" not in field[:-1] or field[-1] not in ("url", "name", "mcpServer"):
        return None
    binding = get_field(document.value, *field[: field.index("tools") + 2])
    if problem.reason is Reason.UNKNOWN_FIELD and any(
        path[-1:] == ("url",) for path, _ in walk_fields(binding)
    ):
        return (
            "write this entry as `mcp: {server: {kind: RemoteMCPServer, name: NAME}, tools: [TOOL]}`, and"
            " move the address into a RemoteMCPServer, as `spec: {description: TEXT, url: URL}`"
        )
    return None


def _suggest_key_fields(document: Document, problem: FieldProblem) -> str | None:
    """Recognize `secretRef: {name: NAME, key: KEY}` as in a Pod, for which a ModelConfig has two fields."""
    field, value = problem.field, get_field(document.value, *problem.field)
    is_reference = isinstance(value, dict) and re.search("(?i)secret|apikey|credential", str(field[-1]))
    if document.ref.kind == "ModelConfig" and field[:-1] == SPEC and is_reference:
        return "write `apiKeySecret: NAME` and `apiKeySecretKey: KEY` instead"
    return None


def _suggest_second_binding(document: Document, problem: FieldProblem) -> str | None:
    """Recognize `requireApproval: [TOOL]`, as kagent 0.x has it."""
    value = get_field(document.value, *problem.field)
    if problem.field[-2:] == ("mcp", "requireApproval") and isinstance(value, list):
        return "bind the server twice: move these tools to a second `mcp` entry with `requireApproval: true`"
    return None


def _suggest_own_skill(document: Document, problem: FieldProblem) -> str | None:
    """Recognize a skill that is meant to be a local directory, as with `source: ./skills/triage`."""
    if "skills" not in problem.field:
        return None
    skill = get_field(document.value, *problem.field[: problem.field.index("skills") + 2])
    source = get_field(skill, "source")
    if as_mapping(source).keys() == {"path"}:  # The source has the right form, so the mistake is another.
        return None
    has_artifact = not _ARTIFACT_KEYS.isdisjoint([*as_mapping(skill), *as_mapping(source)])
    # An image or a URL has a colon, or starts with a host such as `ghcr.io/`.
    is_directory = isinstance(source, str) and not re.search(r":|^[\w-]+\.[\w.-]+/", source)
    has_path = is_directory or get_field(skill, "path") or get_field(source, "path")
    is_local_url = str(get_field(source, "git", "url")).startswith((".", "/", "file:"))
    is_only_path = as_mapping(get_field(source, "git")).keys() == {"path"}
    if is_local_url or is_only_path or (has_path and not has_artifact):
        return "write `{name: NAME, source: {path: DIR}}`, with DIR from the top of this repository"
    return None


_INTENTS: Final = (
    _suggest_remote_server,
    _suggest_prompt,
    _suggest_local_server,
    _suggest_server_object,
    _suggest_key_fields,
    _suggest_second_binding,
    _suggest_own_skill,
)


def _complete_hint(model: type[StrictModel], spec: Any, problem: FieldProblem) -> str:
    """Add the field's outline to a hint about structure, so that one edit can fix every level below it."""
    path = problem.field[len(SPEC) :]
    written = get_field(spec, *path)
    # An outline of the whole `spec` would be too long, so show one of the choices, such as `python: {}`.
    outlined = path or tuple(problem.alternatives[:1])
    if problem.mistake is Mistake.STRUCTURE and (outline := format_outline(model, outlined, written)):
        # If the value is an object already, the hint says which of its fields is wrong.
        return f"{problem.hint}, as in {outline}" if isinstance(written, dict) else f"write {outline}"
    if not problem.may_be_new_field:
        return problem.hint

    key, known = str(path[-1]), list_fields(model, path[:-1])
    meant = guess_field(key, known)
    if meant and (outline := outline_if_needed(model, (*path[:-1], meant), written)):
        # The only valid field need not resemble what the author meant, as `s3` does not resemble `gcs`.
        return f"{problem.hint}, as in {outline}" if len(known) == 1 else f"did you mean {outline}?"
    if meant and (next_step := _check_in_place(model, (*path[:-1], meant), written)):
        return f"if you mean `{meant}`, rename it{next_step}"
    return problem.hint


def explain_misplaced(
    model: type[StrictModel], spec: Any, errors: list[FieldProblem], root: FieldPath
) -> list[FieldProblem]:
    """Say where each misindented field belongs, and do not also report that it is missing there."""
    explained = []
    vacated = set()
    for error in errors:
        field = error.field[len(SPEC) :]
        homes = find_homes(spec, field, partial(list_fields, model)) if error.may_be_new_field else []
        if not homes:
            explained.append(error)
            continue
        hint = format_move_hint([root + home for home in homes])
        # Moving `server: search` into `mcp` would only lead to the next error, about its structure.
        if outline := outline_if_needed(model, (*homes[0], field[-1]), get_field(spec, *field)):
            hint += f", and write it as {outline}"
        hint += _check_in_place(model, (*homes[0], field[-1]), get_field(spec, *field))
        below = homes[0][len(field) - 1 :]
        explained.append(
            replace(error, hint=hint, mistake=Mistake.PLACE, meant=str(below[0]) if below else None)
        )
        for home in homes:
            if get_field(spec, *home, field[-1]) is None:
                vacated.add((*SPEC, *home, field[-1]))
            if get_field(spec, *home) is None:
                vacated.add(SPEC + home)
    return [error for error in explained if error.field not in vacated]


def _check_in_place(model: type[StrictModel], path: FieldPath, value: Any) -> str:
    """Return the end of a hint that says what else a plain value needs once it has been moved to `path`."""
    node = find_field_shape(model, path)
    if node is None or not node.is_leaf or value is None:
        return ""
    for step in reversed(path):
        value = [value] if isinstance(step, int) else {step: value}
    try:
        model.model_validate(value)
    except ValidationError as invalid:
        for error in invalid.errors(include_url=False):
            if len(error["loc"]) == len(path) and error["loc"][-1] == path[-1]:
                return f"; then {translate_error(model, error, SPEC).hint}"
    return ""


def name_other_api(
    problem: FieldProblem, document: Document, find_api: Callable[[FieldPath], str | None]
) -> FieldProblem:
    """If an unknown field was copied from another API version, name that version and the way forward."""
    other = find_api(problem.field[len(SPEC) :]) if problem.reason is Reason.UNKNOWN_FIELD else None
    if other is None:
        return problem
    own = document.ref.api_version
    if problem.mistake is Mistake.PLACE:
        hint = f"it belongs to `{other}`; here, {problem.hint}"
    else:
        hint = f"it belongs to `{other}` and has no equivalent here; to use it, write the"
        # Any template can use a model or server of another version, but a Harness needs matching templates.
        if document.ref.kind in ("ModelConfig", "RemoteMCPServer"):
            hint += f" {document.ref.kind} in that API"
        else:
            hint += " Harness and its templates in that API"
    return replace(problem, message=f"`{problem.field[-1]}` is not a field of `{own}`", hint=hint)
