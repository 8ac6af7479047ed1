"""Convert an object to a form in which only meaningful differences remain.

Reordering an agent's tools, or splitting one server's tools over two entries, changes its manifest but not
the agent. Nor does a new `helm.sh/chart` label. `read_content` removes such differences, and gives all of
kagent's API versions the same shape:

    {"prompt": "...", "tools": {SERVER: {"approval": {TOOL: STATE}}}, "subAgents": {...}, "spec": {...}}

`objects.py` compares these forms, and `fields.py` translates their paths back to the names in the manifest.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from copy import deepcopy
from typing import Any, Final

from kagent_render.common.formats.document import BuildOrigin, Document, as_list, as_mapping
from kagent_render.compiler.resolve.approvals import (
    APPROVAL_AMBIGUOUS,
    APPROVAL_NOT_REQUIRED,
    APPROVAL_REQUIRED,
)
from kagent_render.manifests.objects import get_field, get_list, is_foreign_agent
from kagent_render.manifests.v0 import as_v1alpha2
from kagent_render.sources.builds.deployers import apply_policy
from kagent_review.diff.edits import Edit, list_edits
from kagent_review.inventory.links.references import ANY

_BOOKKEEPING: Final = re.compile(
    r"app\.kubernetes\.io/(version|managed-by|part-of)|(meta\.)?helm\.sh/(chart|release-.*)|checksum/.*|description"
    r"|argocd\.argoproj\.io/(sync-wave|compare-options)|kubectl\.kubernetes\.io/.*|prometheus\.io/.*"
    r"|(\w+\.)?reloader\.stakater\.com/.*"
)
"""The labels and annotations that only describe an object, or that get its Pods monitored or restarted."""


def read_content(written: Document, renames: Mapping[str, str], *, is_prompt: bool) -> dict[str, Any]:
    """Return the parts of an object that can affect an agent, in one form for all API versions.

    An agent's prompt and bindings move to the top-level keys `prompt`, `tools` and `subAgents`. `renames`
    maps old titles to new ones, so that a binding to a renamed server is compared with its successor. Set
    `is_prompt` for a ConfigMap that supplies nothing but prompts.
    """
    document = as_v1alpha2(written)
    ref, content = document.ref, deepcopy(dict(document.value))
    metadata = as_mapping(content.pop("metadata", None))
    # Applying an object ignores its `status`, and `sops` changes whenever a file is encrypted again.
    content |= {"status": None, "sops": None, "apiVersion": None, "apiGroup": ref.group}
    content |= {key: metadata.get(key) for key in ("namespace", "labels", "annotations")}
    for holder in (content, as_mapping(get_field(content, "spec", "template", "metadata"))):
        if not isinstance(holder, dict):
            continue
        for key in ("labels", "annotations"):
            entries = as_mapping(holder.get(key))
            kept = {name: text for name, text in entries.items() if not _BOOKKEEPING.fullmatch(name)}
            holder[key] = kept or None
    # A deployer can be instructed to skip an object, which leaves the cluster's own version in force.
    content |= {"applyPolicy": apply_policy(document), "variables": list_unresolved_variables(written)}
    if is_prompt and ref.kind == "ConfigMap":
        content["prompts"] = content.pop("data", None)
    # Each version of the API keeps an agent's tools and prompt in another place.
    is_v0 = is_foreign_agent(ref.group, ref.kind)
    template = None
    if is_v0:
        template = get_field(content, "spec", "declarative")
    elif ref.kind == "AgentTemplate":
        template = get_field(content, "spec")
    elif ref.kind == "Agent":
        template = get_field(content, "spec", "template", "inline")
    if isinstance(template, dict):
        content["prompt"] = template.pop("systemMessage" if is_v0 else "systemPrompt", None)
        if isinstance(template.get("tools"), list):
            content |= _read_bindings(template.pop("tools"), renames)
    return {key: value for key, value in content.items() if value or value is False}


def _read_bindings(entries: Iterable[Any], renames: Mapping[str, str]) -> dict[str, Any]:
    """Index the entries of an agent's `tools` by server and sub-agent, so that their order does not count.

    Entries for the same server are merged, so it also makes no difference how tools are grouped. The result
    has the form `{"tools": {SERVER: {"approval": {TOOL: STATE}, ...}}, "subAgents": {NAME: {...}}}`. This
    function modifies `entries`.
    """
    result: dict[str, Any] = {"tools": {}, "subAgents": {}, "unknown tools": []}
    for entry in entries:
        key = _find_binding_key(entry)
        if key is None:
            result["unknown tools"].append(entry)
            continue
        binding = entry[key]
        reference = binding
        if key == "mcp" and as_mapping(binding.get("server")):
            reference = binding["server"]
        title = f"{reference.get('kind') or 'Agent'} {reference.pop('name', None)}"
        name = renames.get(title, title).partition(" ")[2]
        if key.startswith("mcp"):
            group, tools = result["tools"], _pop_tools(binding, key)
        else:
            group, tools = result["subAgents"], {}
        settings = {**entry, "description": binding.pop("description", None)}
        # Two bindings of one server are merged only if they have the same headers and other settings.
        while name in group and {**group[name], "approval": None} != {**settings, "approval": None}:
            name += " (again)"
        merged = group.setdefault(name, {**settings, "approval": {}})
        _merge_approvals(merged["approval"], tools)
    return result


def _find_binding_key(entry: object) -> str | None:
    """Return the key that holds the binding in an entry of `tools`. It depends on the API version."""
    for key in ("mcpServer", "mcp", "agent", "subAgent"):
        if as_mapping(get_field(entry, key)):
            return key
    return None


def _merge_approvals(approvals: dict[str, str], tools: dict[str, str]) -> None:
    """Add the `tools` of one binding to `approvals`. A tool on which the two disagree becomes ambiguous."""
    # `*` supplies the state of each tool that a binding does not name, so we must update it last.
    for tool in sorted(tools | approvals, key=lambda name: name == ANY):
        states = {side.get(tool) or side.get(ANY) for side in (tools, approvals)} - {None}
        tools[tool] = str(states.pop()) if len(states) == 1 else APPROVAL_AMBIGUOUS
    approvals.update(tools)


def _pop_tools(binding: dict[str, Any], key: str) -> dict[str, str]:
    """Take the tools out of a binding, and return whether each needs approval. `*` stands for all others."""
    field = "tools" if key == "mcp" else "toolNames"
    names, approved = get_list(binding, field), binding.pop("requireApproval", None)
    if isinstance(binding.get(field), list | None):
        binding.pop(field, None)
    tools = {}
    # A binding that lists no tools has all of the server's tools.
    for name in names or [ANY, *as_list(approved)]:
        # Under `mcp`, `requireApproval` is a boolean for the whole binding. Otherwise it lists tools.
        is_required = approved is True if key == "mcp" else name != ANY and name in as_list(approved)
        # In an explicit list, `*` is only the name of a tool, so we quote it to tell it from the wildcard.
        tool = '"*"' if names and name == ANY else str(name)
        tools[tool] = APPROVAL_REQUIRED if is_required else APPROVAL_NOT_REQUIRED
    return tools


def expand_all_tools(content: dict[str, Any], other: Mapping[str, Any]) -> None:
    """Where `content` binds all tools of a server, add by name the tools that the `other` version lists.

    Otherwise, replacing "all tools" by a list would look as if it added each tool in that list.
    """
    for server, binding in as_mapping(content.get("tools")).items():
        if state := get_field(binding, "approval", ANY):
            for tool in as_mapping(get_field(other, "tools", server, "approval")):
                binding["approval"].setdefault(tool, state)


def list_unresolved_variables(document: Document) -> list[str]:
    """Return the message about each unknown Flux variable, which says where its value comes from."""
    unresolved = document.locator.unresolved if isinstance(document.locator, BuildOrigin) else ()
    return [message for field, message in unresolved if get_field(document.value, *field)]


def list_object_edits(old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[Edit]:
    """Yield the edits between two results of `read_content`."""
    for key in {**new, **old}:
        is_mapping = all(isinstance(side.get(key, {}), dict) for side in (old, new))
        if key not in ("tools", "subAgents", "prompts", "data") or not is_mapping:
            yield from list_edits(old.get(key), new.get(key), (key,))
            continue
        # Each tool is an edit of its own, even if its whole server comes or goes.
        before, after = as_mapping(old.get(key)), as_mapping(new.get(key))
        for name in {**after, **before}:
            for edit in list_edits(before.get(name), after.get(name), (key, name)):
                yield edit
                for tool in as_mapping(get_field(edit.new or edit.old, "approval")):
                    values = [get_field(side, "approval", tool) for side in (edit.old, edit.new)]
                    yield Edit((key, name, "approval", tool), *values)
