"""Unusual but valid projects render with the expected pairs and runtime boundaries."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from kagent_render.common.formats.yaml_reader import read_yaml
from tests.faults.repository import (
    COORDINATOR,
    EXAMPLE,
    EXTRA,
    HARNESS,
    KAGENT_V1,
    SINGLE,
    SPECIALISTS,
    Base,
    Edit,
    bindings,
    config_map,
    manifest,
    template,
)
from tests.running import run

_LABELS = "      matchLabels:\n        example.com/runtime: python\n"
_INCLUDE = "  harnesses:\n    include:\n    - name: python-runtime\n"
_RESEARCHER = {"incident-researcher": ["python-runtime: "]}
_SPECIALISTS = {**_RESEARCHER, "incident-reviewer": ["python-runtime: "]}
_DEFAULT_BOUNDARIES = {
    "incident-coordinator": ["python-runtime: ", "python-runtime: reviewer"],
    **_SPECIALISTS,
}


@dataclass(frozen=True)
class ValidCase:
    """Edits that keep a project valid. `boundaries` maps each template to its `harness: path` entries."""

    edits: tuple[Edit, ...] = ()
    base: Base = EXAMPLE
    boundaries: Mapping[str, list[str]] | None = None


def _harness(old: str, new: str, base: Base = EXAMPLE, **boundaries: list[str]) -> ValidCase:
    return ValidCase((Edit(HARNESS, old, new),), base, boundaries or None)


def _extra(text: str, **boundaries: list[str]) -> ValidCase:
    """Add a file, and expect additional pairs with the given boundaries."""
    written = {name: [f"python-runtime: {path}" for path in paths] for name, paths in boundaries.items()}
    return ValidCase((Edit(EXTRA, "", text),), EXAMPLE, {**_DEFAULT_BOUNDARIES, **written})


def _file(path: str, text: str) -> ValidCase:
    return ValidCase((Edit(path, "", text),))


def _child_paths(parent: str) -> list[str]:
    """The paths of 30 bindings of one template."""
    return sorted(f"{parent}m{number}" for number in range(30))


ADMISSION = {
    "the example as it is": ValidCase(),
    "the example in kagent 1.0": ValidCase(base=KAGENT_V1),
    "an empty selector": _harness(f"    selector:\n{_LABELS}", "    selector: {}\n"),
    "a selector of null labels": _harness(_LABELS, "      matchLabels:\n"),
    "a selector of expressions": _harness(
        _LABELS,
        "      matchExpressions:\n      - {key: example.com/runtime, operator: In, values: [python, codex]}\n"
        "      - {key: example.com/retired, operator: DoesNotExist}\n"
        "      - {key: example.com/context, operator: NotIn, values: [billing]}\n",
    ),
    "an unused Harness without a selector": _extra(
        manifest("Harness", "idle", "  python: {}\n  workload: {image: 'r@sha256:" + "1" * 64 + "'}\n")
    ),
    "a Harness alone, without an image": _extra(manifest("Harness", "idle", "  python: {}\n")),
    "an unused Codex Harness": _extra(manifest("Harness", "idle", "  codex: {}\n")),
    "a second Harness": ValidCase(
        (
            Edit(EXTRA, "- name: python-runtime\n", "- name: python-runtime\n    - name: second\n"),
            Edit(EXTRA, "", manifest("Harness", "second", "  python: {}\n"
                 "  workload: {image: 'r@sha256:" + "1" * 64 + "'}\n"
                 "  allowedAgentTemplates: {selector: {}}\n")),
        ),
        SINGLE, {"incident-researcher": ["python-runtime: ", "second: "]},
    ),
    "a template that includes no Harness": _extra(template("aside").replace(_INCLUDE, "")),
    "a template with an empty include list": _extra(
        template("aside").replace(_INCLUDE, "  harnesses:\n    include: []\n")
    ),
    "kagent 1.0: a template that no Agent uses": ValidCase(
        (
            Edit(EXTRA, "", template("aside").replace(_INCLUDE, "")),
            Edit(EXTRA, "kagent.dev/v1alpha2", "api.kagent.dev/v1alpha3"),
        ),
        KAGENT_V1,
    ),
    "19 Harness variables": ValidCase(
        (Edit(HARNESS, "  python: {}\n", "  python: {}\n  env:\n" + "".join(
            f"  - name: V{number}\n    value: x\n" for number in range(19))),),
        SINGLE, _RESEARCHER,
    ),
    "a value at the length limit": ValidCase(
        (Edit(HARNESS, "  python: {}\n",
              f"  python: {{}}\n  env:\n  - name: LONG\n    value: {'é' * 32_768}\n"),),
        SINGLE, _RESEARCHER,
    ),
    "an empty value": _harness("  python: {}\n", "  python: {}\n  env:\n  - name: EMPTY\n    value: ''\n"),
}  # fmt: skip

TREES = {
    "isolation omitted": ValidCase(
        (Edit(COORDINATOR, "      isolation: Dedicated\n", ""),),
        boundaries={**_DEFAULT_BOUNDARIES, "incident-coordinator": ["python-runtime: "]},
    ),
    "one template at two places": _extra(
        template("both", bindings("first => incident-reviewer", "second => incident-reviewer")),
        both=["", "first", "second"],
    ),
    "one template at two places of one boundary": _extra(
        template("both", bindings("first -> incident-reviewer", "second -> incident-reviewer")), both=[""]
    ),
    "a Dedicated binding below a Shared one": _extra(
        template("top", bindings("near -> near"))
        + template("near", bindings("far => incident-reviewer")),
        top=["", "near/far"], near=["", "far"],
    ),
    "a Shared binding below a Dedicated one": _extra(
        template("top", bindings("far => far")) + template("far", bindings("near -> incident-reviewer")),
        top=["", "far"], far=[""],
    ),
    "Shared on each side of a Dedicated binding": _extra(
        template("top", bindings("a -> a")) + template("a", bindings("b => b"))
        + template("b", bindings("c -> incident-reviewer")),
        top=["", "a/b"], a=["", "b"], b=[""],
    ),
    "one name in two boundaries": _extra(
        template("top", bindings("check => far")) + template("far", bindings("check => incident-reviewer")),
        top=["", "check", "check/check"], far=["", "check"],
    ),
    "64 nodes": _extra(
        template("wide", bindings("a => middle", "b => middle", "c => incident-reviewer"))
        + template("middle", bindings(*(f"m{number} => incident-reviewer" for number in range(30)))),
        wide=["", "a", *_child_paths("a/"), "b", *_child_paths("b/"), "c"], middle=["", *_child_paths("")],
    ),
    "a binding named as its template": _extra(
        template("top", bindings("incident-reviewer => incident-reviewer")), top=["", "incident-reviewer"]
    ),
}  # fmt: skip

CONTENT = {
    "no prompt at all": ValidCase(
        (Edit(SPECIALISTS, "  systemPrompt: Investigate the available evidence.\n", ""),)
    ),
    "a prompt that looks like a template": ValidCase(
        (Edit(SPECIALISTS, "Investigate the available evidence.", "'{{ if }} is no template here'"),)
    ),
    "no skills": ValidCase((Edit(COORDINATOR, "    skills:\n    - code-review\n", "    skills: []\n"),)),
    "no plugin, as null": ValidCase((Edit(
        COORDINATOR,
        "  plugins:\n  - source:\n      bucket:\n        s3:\n          bucket: agent-content\n"
        "          key: plugins/repository-practices.zip\n"
        "          versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY\n    skills:\n    - code-review\n",
        "  plugins: null\n"),)),
    "a ConfigMap twice that nothing reads": _extra(
        config_map("loose", "  a: One.\n") + config_map("loose", "  a: Two.\n")
    ),
    "a Secret twice that nothing reads": _extra(
        "---\napiVersion: v1\nkind: Secret\nmetadata: {namespace: agent-team, name: loose}\n" * 2
    ),
    "a ConfigMap with a number that nothing reads": _extra(config_map("loose", "  a: 3\n")),
    "a same-named ConfigMap in another namespace": ValidCase((
        Edit(SPECIALISTS, "systemPrompt: Investigate the available evidence.",
             "systemPromptFrom: {name: prompts, key: own}"),
        Edit(EXTRA, "", config_map("prompts", "  own: Investigate.\n")
             + config_map("prompts", "  own: 3\n").replace("agent-team", "other")),
    )),
    "a credential whose Secret is made in the cluster": _harness(
        "  python: {}\n",
        "  python: {}\n  env:\n  - name: MISTRAL_API_KEY\n    credentialRef: {name: llm, key: key}\n",
    ),
    "an unused incomplete model": _extra(
        manifest("ModelConfig", "spare", "  model: m\n  provider: Ollama\n")
    ),
}  # fmt: skip

FILES = {
    "documents that are null or not objects": _file("agents/odd.yaml", "---\n---\nnull\n---\n# kagent.dev\n"),
    "documents without apiVersion and kind": _file(
        "agents/odd.yaml", "name: kagent.dev\n---\n- kagent.dev\n"
    ),
    "a List": _extra(
        "apiVersion: v1\nkind: List\nitems:\n"
        "- apiVersion: kagent.dev/v1alpha2\n  kind: AgentTemplate\n"
        "  metadata: {namespace: agent-team, name: listed, labels: {example.com/runtime: python}}\n"
        "  spec: {modelConfig: {name: default-model}, harnesses: {include: [{name: python-runtime}]}}\n",
        listed=[""],
    ),
    "a Helm template of a foreign kind": _file(
        "charts/templates/deployment.yaml",
        "apiVersion: apps/v1\nkind: Deployment\n{{- if .Values.on }}\nmetadata: {{ .Values.m }}\n{{ end }}",
    ),
    "a Helm template of a ConfigMap": _file(
        "charts/templates/settings.yaml",
        "apiVersion: v1\nkind: ConfigMap\n{{- if .Values.on }}\nmetadata: {{ .Values.m }}\n{{ end }}",
    ),
    "an unknown kagent kind": _extra(
        "apiVersion: kagent.dev/v1alpha2\nkind: Memory\nmetadata: {name: m}\nspec: {anything: [goes]}\n"
    ),
    "an unknown kube-agents kind": _extra(
        "apiVersion: kubeagents.x-k8s.io/v1alpha1\nkind: ClusterAgent\nmetadata: {name: m}\nspec: {a: 1}\n"
    ),
    "a known kind in another API group": _extra(
        "apiVersion: agents.example.com/v1\nkind: AgentTemplate\nmetadata: {name: m}\nspec: {anything: 1}\n"
    ),
    "the Harness CRD": _extra(
        "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n"
        "metadata: {name: harnesses.kagent.dev}\nspec: {group: kagent.dev}\n"
    ),
    "invalid YAML in .github": _file(".github/agents.yaml", "kind: kagent.dev\nkind: kagent.dev\n"),
    "a broken file that is not a source": ValidCase((
        Edit("kagent-render.yaml", "spec:\n", 'spec:\n  sources: ["**/*.yaml", "!drafts/**"]\n'),
        Edit("drafts/agent.yaml", "", "kind: kagent.dev\nkind: kagent.dev\n"),
    )),
    "a kustomization and the patch that it lists": ValidCase((
        Edit("overlay/kustomization.yaml", "", "kind: Kustomization\npatches:\n- path: patch.yaml\n"),
        Edit("overlay/patch.yaml", "", "apiVersion: kagent.dev/v1alpha2\nkind: Harness\n"
             "metadata: {name: python-runtime}\nspec: {codex: {}}\n"),
    )),
    "a status and fields of the API server": ValidCase((
        Edit(HARNESS, "metadata:\n", "status: {conditions: []}\nmetadata:\n  uid: 1-2\n  generation: 3\n"
             "  finalizers: [a/b]\n  annotations: {a: b}\n"),
    )),
    "an anchor, an alias and a merge": ValidCase((
        Edit(HARNESS, "  python: {}\n", "  python: &empty {}\n"),
        Edit(HARNESS, "  workload:\n", "  workload:\n    <<: *empty\n"),
    )),
}  # fmt: skip

CASES = {**ADMISSION, **TREES, **CONTENT, **FILES}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES.keys())
def test_valid_project_renders(case: ValidCase, tmp_path: Path) -> None:
    root = tmp_path / "repository"
    case.base.build(root)
    for edit in case.edits:
        edit.apply(root)
    outcome = run("render", "-o", "json", "--offline", "--allow-empty", cwd=root)
    assert outcome.errors == []
    assert outcome.status == 0
    assert all(pair["revision"] for pair in outcome.json["agents"])
    assert boundaries(root) == (_DEFAULT_BOUNDARIES if case.boundaries is None else case.boundaries)
    assert run("check", "--offline", cwd=root).status == 0


def boundaries(root: Path) -> dict[str, list[str]]:
    """Read the boundaries of each template from the locks."""
    found: dict[str, list[str]] = {}
    for lock in sorted((root / "rendered").glob("*/*/*/revision.lock.yaml")):
        (document,) = read_yaml(lock.read_bytes())
        harness, name = lock.parts[-3], lock.parts[-2]
        paths = [f"{harness}: {path[1:]}" for path in document.value["spec"]["sandboxes"]]
        found.setdefault(name, []).extend(paths)
    return found
