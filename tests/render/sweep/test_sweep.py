"""Every field of every schema takes effect and changes a readable line of the lock, or gets a diagnostic.

kagent-runtime must also accept whatever is rendered for it. And each change of a lock must fail the review's
gate, unless `tests/review/locks/every_field.py` expects it to pass.

A new field is swept by itself. If it needs a special value or other fields, add them to `samples.py`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_runtime.config import parse_config
from tests.render.sweep.projects import (
    CONFIG,
    PLUGINS,
    SEED,
    V1,
    Outcome,
    build_objects,
    make_package,
    render_together,
)
from tests.render.sweep.schema import Edit, find_spec, list_edits
from tests.review.locks.every_field import MAY_PASS, passes_gate

KINDS = (
    "Harness",
    "AgentTemplate",
    "Agent",
    "ModelConfig",
    "RemoteMCPServer",
    "EgressPolicy",
    "AgentPlugin",
    "PlatformAgent",
)
SETTINGS = re.compile(r"RenderConfig\.(substrate|images|controller)\.")
"""The settings that reach every agent. The others choose files, or need a sub-agent or another runtime."""

ONLY_IN_LOCK = re.compile(
    # kagent-apply takes its egress rules from the lock.
    r"^EgressPolicy|egressPolicyRefs|apiKeySecret|actorJwt|valueFrom"
    # We do not deploy the agent.
    r"|^PlatformAgent"
)
NO_EFFECT = re.compile(
    # These admit agents, describe an object to people, or say where to find something.
    r"allowedAgentTemplates|harnesses\.include|allowedNamespaces|Server\.description|\.alias$"
    r"|(Config|Ref|server)\.namespace|endpointFrom\.optional"
    # Its only value asks for what kagent-runtime always does.
    r"|subAgent\.mode"
)
INVALID = re.compile(r"InvalidSpec|NotFound|SkillInvalid|NotAdmitted")
HASH = re.compile(r"(sha256:|-)[0-9a-f]{12,}")

PROJECTS: dict[str, tuple[str, dict[str, Any]]] = {
    "ateapi": (V1, {"target": "ateapi/v1"}),
    "ateapi, v1alpha2": (SEED, {"target": "ateapi/v1"}),
    "kagent": (V1, {"target": "kagent/v1"}),
    "operator": (PLUGINS, {}),
    "kustomize": (PLUGINS, {"pluginTarget": "kustomize", "kubeVersion": "1.35"}),
}


def judge(edit: Edit, before: Outcome, after: Outcome, *, deploys_sources: bool) -> str:
    """Say what became of an edit. `hidden` and `ignored` are the faults."""
    errors = [
        [found["reason"] for found in side.diagnostics if found["severity"] == "error"]
        for side in (after, before)
    ]
    if any(errors):
        return "refused" if errors[0] and not INVALID.search(errors[0][0]) else "untested"
    # A target that ignores `controller` warns once, about the whole block.
    reported_name = re.sub(r"^(RenderConfig\.controller)\..*", r"\1", edit.name)
    for found in after.diagnostics:
        field = re.sub(r"\[\d+\]", "[]", found["field"] or "").removeprefix("spec")
        if found["severity"] == "warning" and f"{edit.kind}{field}" == reported_name:
            return "reported"
    has_effect = before.others != after.others
    if deploys_sources or ONLY_IN_LOCK.search(edit.name):
        has_effect = before.lock != after.lock
    if not has_effect and not NO_EFFECT.search(edit.name):
        return "ignored"
    if not has_effect and before.lock == after.lock:
        return "inert"
    old, new = ([HASH.sub("#", line) for line in side.lock] for side in (before, after))
    return "hidden" if old == new else "legible"


def judge_gate(edit: Edit, before: Outcome, after: Outcome) -> str:
    """Say what the review's gate made of an edit. `missed` is the fault."""
    if not before.lock or not after.lock or before.lock == after.lock:
        return "not compared"
    is_stopped = not passes_gate(before.lock_files, after.lock_files)
    return "judged" if is_stopped or MAY_PASS.fullmatch(edit.name) else "missed"


def parse_runtime_configs(outcome: Outcome) -> int:
    """Give the runtime the variables of each ActorTemplate that starts it, and return how many do."""
    templates = [text for text in outcome.others if "/bin/kagent-runtime" in text and "containers:" in text]
    for text in templates:
        (container,) = yaml.load(text, yaml.CSafeLoader)["spec"]["containers"]
        parse_config({entry["name"]: entry.get("value", "") for entry in container["env"]})
    return len(templates)


@pytest.mark.parametrize(("api", "config"), PROJECTS.values(), ids=PROJECTS)
def test_every_field_is_legible_or_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, api: str, config: dict[str, Any]
) -> None:
    def fetch(_project: object, _config: object, _options: object, sources: Any, _progress: object) -> Any:
        return {source: make_package(source) for source in sources}

    monkeypatch.setattr("kagent_render.pipeline.inputs.fetch.fetch_packages", fetch)
    batches = [[edit for kind in KINDS for edit in list_edits(find_spec(api, kind), kind)]]
    if api != PLUGINS:  # A project has only one RenderConfig, so each setting is rendered by itself.
        settings = list_edits(find_spec(CONFIG, "RenderConfig"), "RenderConfig")
        batches += ([edit] for edit in settings if SETTINGS.match(edit.name))
    verdicts, parsed = defaultdict(list), 0
    for number, edits in enumerate(batches):
        old = [build_objects(api, config, edit, edit.before) for edit in edits]
        new = [build_objects(api, config, edit, edit.after) for edit in edits]
        sides = (
            render_together(tmp_path / f"{number}-old", api, old),
            render_together(tmp_path / f"{number}-new", api, new),
        )
        for edit, before, after in zip(edits, *sides, strict=True):
            verdict = judge(edit, before, after, deploys_sources=config.get("target") == "kagent/v1")
            verdicts[verdict].append(edit.name)
            verdicts[judge_gate(edit, before, after)].append(edit.name)
            parsed += parse_runtime_configs(before) + parse_runtime_configs(after)
    assert (verdicts["hidden"], verdicts["ignored"]) == ([], [])
    assert verdicts["missed"] == []
    assert len(verdicts["judged"]) >= len(verdicts["legible"]) * 0.9
    assert len(verdicts["untested"]) * 5 < len(verdicts["legible"]), verdicts["untested"]
    if config.get("target") == "ateapi/v1":
        assert parsed > len(verdicts["legible"])
