"""Errors in the relationships between objects: admission, references, trees and binding names."""

from __future__ import annotations

from typing import Any

from tests.faults.repository import (
    COORDINATOR,
    EXTRA,
    HARNESS,
    MODEL,
    SINGLE,
    SPECIALISTS,
    TEMPLATES,
    Edit,
    Fault,
    bindings,
    manifest,
    template,
)

_COORDINATOR = ("incident-coordinator",)
_INCLUDE = "  harnesses:\n    include:\n    - name: python-runtime\n"
_REVIEWER_LABELS = "  name: incident-reviewer\n  labels:\n    example.com/runtime: python\n"
_REVIEWER_PROMPT = "  systemPrompt: Review the investigation for unsupported conclusions.\n"
_RESEARCHER_PROMPT = "  systemPrompt: Investigate the available evidence.\n"


def _extra(reason: str, at: str, name: str, field: str, text: str, **more: Any) -> Fault:
    """Add a faulty template that the example's templates do not reference."""
    more.setdefault("failing", (name,))
    more.setdefault("passing", TEMPLATES)
    return Fault(reason, f"AgentTemplate/{name}", field, at, (Edit(EXTRA, "", text),), **more)


ACCEPTANCE = {
    "a Harness that does not exist": Fault(
        "HarnessNotFound", "AgentTemplate/incident-researcher", "spec.harnesses.include[0].name",
        "name: pyhton-runtime", (Edit(EXTRA, "- name: python-runtime", "- name: pyhton-runtime"),), SINGLE,
    ),
    "a Harness that is in another namespace": Fault(
        "HarnessNotFound", "AgentTemplate/incident-researcher", "spec.harnesses.include[0].name",
        "name: python-runtime", (Edit(HARNESS, "namespace: agent-team", "namespace: platform"),), SINGLE,
        file=EXTRA,
    ),
    "a Harness that does not admit the root": Fault(
        "NotAdmitted", "AgentTemplate/incident-coordinator", "metadata.labels", "labels:",
        (Edit(COORDINATOR, "runtime: python", "runtime: claude"),), failing=_COORDINATOR,
    ),
    "a root without labels": Fault(
        "NotAdmitted", "AgentTemplate/incident-coordinator", "metadata.labels", "metadata:",
        (Edit(COORDINATOR, "  labels:\n    example.com/runtime: python\n    example.com/context: operations\n"
              "    example.com/purpose: incident\n", ""),),
        failing=_COORDINATOR,
    ),
    "an expression that does not admit the root": Fault(
        "NotAdmitted", "AgentTemplate/incident-coordinator", "metadata.labels", "labels:",
        (Edit(HARNESS, "      matchLabels:\n",
              "      matchExpressions:\n      - {key: example.com/context, operator: DoesNotExist}\n"
              "      matchLabels:\n"),),
        failing=_COORDINATOR, file=COORDINATOR,
    ),
    "a Harness that does not admit a child": Fault(
        "NotAdmitted", "AgentTemplate/incident-reviewer", "metadata.labels",
        "labels:\n    example.com/runtime: codex",
        (Edit(SPECIALISTS, _REVIEWER_LABELS, _REVIEWER_LABELS.replace("python", "codex")),),
        failing=("incident-coordinator", "incident-reviewer"),
    ),
    "a child that does not include the Harness": Fault(
        "NotIncluded", "AgentTemplate/incident-reviewer", "spec.harnesses.include",
        "spec:\n  modelConfig:\n    name: default-model\n  systemPrompt: Review",
        (Edit(SPECIALISTS, _REVIEWER_PROMPT + _INCLUDE, _REVIEWER_PROMPT),),
        failing=_COORDINATOR, passing=("incident-researcher",),
    ),
    "a child that includes another Harness alone": Fault(
        "NotIncluded", "AgentTemplate/incident-reviewer", "spec.harnesses.include",
        "include:\n    - name: second",
        (Edit(SPECIALISTS, _REVIEWER_PROMPT + _INCLUDE,
              _REVIEWER_PROMPT + _INCLUDE.replace("python-runtime", "second")),
         Edit(EXTRA, "", manifest("Harness", "second", "  python: {}\n"
              "  workload: {image: 'r@sha256:" + "1" * 64 + "'}\n"
              "  allowedAgentTemplates: {selector: {}}\n"))),
        failing=_COORDINATOR, passing=("incident-researcher", "incident-reviewer"),
    ),
}  # fmt: skip

TREE = {
    "a template that does not exist": Fault(
        "TemplateNotFound", "AgentTemplate/incident-coordinator", "spec.tools[0].agent.templateRef.name",
        "name: incident-reseacher",
        (Edit(COORDINATOR, "name: incident-researcher", "name: incident-reseacher"),),
        failing=_COORDINATOR,
    ),
    "a template that is in another namespace": Fault(
        "TemplateNotFound", "AgentTemplate/incident-coordinator", "spec.tools[1].agent.templateRef.name",
        "name: distant", (Edit(COORDINATOR, "name: incident-reviewer", "name: distant"),
         Edit(EXTRA, "", template("distant").replace("agent-team", "other").replace(_INCLUDE, ""))),
        failing=_COORDINATOR,
    ),
    "a template that binds itself": Fault(
        "CycleDetected", "AgentTemplate/incident-reviewer", "spec.tools[0].agent.templateRef.name",
        "name: incident-reviewer}",
        (Edit(SPECIALISTS, _REVIEWER_PROMPT, _REVIEWER_PROMPT + bindings("again => incident-reviewer")),),
        failing=("incident-coordinator", "incident-reviewer"),
    ),
    "65 nodes": _extra(
        "TreeTooLarge", "agent:\n      name: m30\n", "middle", "spec.tools[30].agent",
        template("wide", bindings("a => middle", "b => middle"))
        + template("middle", bindings(*(f"m{number} => incident-reviewer" for number in range(31)))),
        failing=("wide",), passing=(*TEMPLATES, "middle"),
    ),
}  # fmt: skip

NAMES = {
    "two bindings with the same name": _extra(
        "DuplicateBindingName",
        "name: twice\n      description: A part of the work.\n      isolation: Dedicated",
        "pair", "spec.tools[1].agent.name",
        template("pair", bindings("twice -> incident-researcher", "twice => incident-reviewer")),
    ),
    "two bindings that differ in case alone": _extra(
        "DuplicateBindingName", "name: Look_Up", "pair", "spec.tools[1].agent.name",
        template("pair", bindings("look-up -> incident-researcher", "Look_Up => incident-reviewer")),
    ),
    "a binding named `user`": _extra(
        "NameInvalid", "name: user", "pair", "spec.tools[0].agent.name",
        template("pair", bindings("user -> incident-researcher")),
    ),
    "a binding whose name begins with a digit": _extra(
        "NameInvalid", "name: 1st", "pair", "spec.tools[0].agent.name",
        template("pair", bindings("1st -> incident-researcher")),
    ),
    "a binding with a dot in its name": _extra(
        "NameInvalid", "name: first.one", "pair", "spec.tools[0].agent.name",
        template("pair", bindings("first.one -> incident-researcher")),
    ),
    "a binding with a name of 65 characters": _extra(
        "NameInvalid", f"name: {'b' * 65}", "pair", "spec.tools[0].agent.name",
        template("pair", bindings(f"{'b' * 65} -> incident-researcher")),
    ),
    "a Harness named as a file of the output": Fault(
        "NameInvalid", "Harness/kustomization.yaml", "metadata.name", "name: kustomization.yaml",
        (Edit(HARNESS, "name: python-runtime", "name: kustomization.yaml"),
         Edit(EXTRA, "- name: python-runtime", "- name: kustomization.yaml")),
        SINGLE,
    ),
}  # fmt: skip

DEPTH = {
    "two Shared levels": Fault(
        "SharedDepthExceeded", "AgentTemplate/incident-researcher", "spec.tools[0].agent",
        "agent:\n      name: deeper",
        (Edit(SPECIALISTS, _RESEARCHER_PROMPT,
              _RESEARCHER_PROMPT + bindings("deeper -> incident-reviewer")),),
        failing=_COORDINATOR,
    ),
    "two Shared levels, the second by default": Fault(
        "SharedDepthExceeded", "AgentTemplate/incident-researcher", "spec.tools[0].agent",
        "agent:\n      name: deeper",
        (Edit(SPECIALISTS, _RESEARCHER_PROMPT, _RESEARCHER_PROMPT
              + bindings("deeper -> incident-reviewer").replace("      isolation: Shared\n", "")),),
        failing=_COORDINATOR,
    ),
    "two Shared levels below a Dedicated one": _extra(
        "SharedDepthExceeded", "agent:\n      name: third", "second", "spec.tools[0].agent",
        template("top", bindings("first => first")) + template("first", bindings("second -> second"))
        + template("second", bindings("third -> incident-reviewer")),
        failing=("top", "first"), passing=(*TEMPLATES, "second"),
    ),
}  # fmt: skip

REFERENCES = {
    "a model that does not exist": Fault(
        "ModelConfigNotFound", "AgentTemplate/incident-coordinator", "spec.modelConfig.name",
        "name: defualt-model", (Edit(COORDINATOR, "default-model", "defualt-model"),), failing=_COORDINATOR,
    ),
    "a model that is in another namespace": Fault(
        "ModelConfigNotFound", "AgentTemplate/incident-researcher", "spec.modelConfig.name",
        "name: default-model", (Edit(MODEL, "namespace: agent-team", "namespace: other"),),
        SINGLE, file=EXTRA,
    ),
    "an MCP server that does not exist": _extra(
        "MCPServerNotFound", "name: serach", "asking", "spec.tools[0].mcp.server.name",
        template("asking", "  tools:\n  - mcp:\n      server:\n        kind: RemoteMCPServer\n"
                 "        name: serach\n      tools: [find]\n")
        + manifest("RemoteMCPServer", "search", "  description: Search.\n  url: https://mcp.example.com/mcp\n"),
    ),
    "an MCP server of the other kind": _extra(
        "MCPServerNotFound", "name: finder", "asking", "spec.tools[0].mcp.server.name",
        template("asking", "  tools:\n  - mcp:\n      server:\n        kind: MCPServer\n"
                 "        name: finder\n      tools: [find]\n"),
    ),
}  # fmt: skip

CASES = ACCEPTANCE | TREE | NAMES | DEPTH | REFERENCES
