"""Build copies of the incident example with one injected fault each."""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from pathlib import Path

from tests import running
from tests.cached import EXAMPLE_PLUGIN, cache_example_plugin, read_package

HARNESS = "agents/python-runtime.yaml"
COORDINATOR = "agents/incident-coordinator.yaml"
SPECIALISTS = "agents/specialists.yaml"
MODEL = "agents/default-model.yaml"
EXTRA = "agents/extra.yaml"
CONFIG = "kagent-render.yaml"
PLUGIN = ".kagent/plugin"
"""The files of the example's plugin, which stand for its source."""

TEMPLATES = ("incident-coordinator", "incident-researcher", "incident-reviewer")
RESEARCHER = """\
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: agent-team
  name: incident-researcher
  labels:
    example.com/runtime: python
spec:
  modelConfig:
    name: default-model
  systemPrompt: Investigate the available evidence.
  harnesses:
    include:
    - name: python-runtime
"""


@dataclass(frozen=True)
class Edit:
    """Replaces `old`, which must occur `times` times, with `new`. An empty `old` appends to the file."""

    file: str
    old: str
    new: str
    times: int = 1

    def apply(self, root: Path) -> None:
        """Apply the edit, creating the file if needed."""
        path = root / self.file
        text = path.read_text() if path.exists() else ""
        assert not self.old or text.count(self.old) == self.times, f"{self.file}: {self.old!r}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace(self.old, self.new) if self.old else text + self.new)


@dataclass(frozen=True)
class Base:
    """A valid variant of the example, and the names of its root templates."""

    edits: tuple[Edit, ...] = ()
    templates: tuple[str, ...] = TEMPLATES
    removed: tuple[str, ...] = ()

    def build(self, root: Path) -> None:
        """Create the project at `root`, including the example's rendered output."""
        running.copy_example(root)
        shutil.copytree(EXAMPLE_PLUGIN, root / PLUGIN)
        cache_example_plugin()
        for file in self.removed:
            (root / file).unlink()
        for edit in self.edits:
            edit.apply(root)


EXAMPLE = Base()
SINGLE = Base((Edit(EXTRA, "", RESEARCHER),), ("incident-researcher",), (COORDINATOR, SPECIALISTS))
"""A project with a single template and no capability warnings, for use with `--strict`."""


_INCLUDE = "  harnesses:\n    include:\n    - name: python-runtime\n"
_SUBSTRATE = """\
  substrate:
    workerPoolRef:
      name: pool
    snapshotPolicy:
      location: s3://snapshots/team
"""
_ENDPOINT = "endpoint: https://s3.example.com\n"
_ADMISSION = """\
  allowedAgentTemplates:
    selector:
      matchLabels:
        example.com/runtime: python
"""
_AGENT = """\
---
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {namespace: agent-team, name: NAME}
spec: {template: {ref: {name: NAME}}, harnessRef: {name: python-runtime}}
"""
KAGENT_V1 = Base(
    (
        *(
            Edit(file, "kagent.dev/v1alpha2", "api.kagent.dev/v1alpha3", times)
            for file, times in ((HARNESS, 1), (COORDINATOR, 1), (SPECIALISTS, 2), (MODEL, 1))
        ),
        Edit(HARNESS, "  python: {}\n", f"  kagent: {{}}\n{_SUBSTRATE}"),
        Edit(HARNESS, _ADMISSION, ""),
        *(Edit("agents/agents.yaml", "", _AGENT.replace("NAME", name)) for name in TEMPLATES),
        Edit(COORDINATOR, "- agent:", "- subAgent:", 2),
        Edit(COORDINATOR, "      isolation: Shared\n", ""),
        Edit(COORDINATOR, "      isolation: Dedicated\n", ""),
        Edit(COORDINATOR, "  labels:", "  annotations: {render.kagent.dev/dedicated: reviewer}\n  labels:"),
        Edit(COORDINATOR, _INCLUDE, ""),
        Edit(SPECIALISTS, _INCLUDE, "", 2),
        Edit(COORDINATOR, "          bucket: agent", f"          {_ENDPOINT}          bucket: agent"),
    )
)
"""The example converted to `api.kagent.dev/v1alpha3`."""


@dataclass(frozen=True)
class Fault:
    """An injected fault and the single diagnostic that it must produce.

    Attributes:
        at: Unique text that starts at the reported line and column.
        failing: Templates whose pairs must fail. Defaults to all of them.
        passing: Templates whose pairs must succeed. Defaults to the rest.
        file: The file that the diagnostic points to. Defaults to the first edited file.
    """

    reason: str
    object: str | None
    field: str | None
    at: str
    edits: tuple[Edit, ...]
    base: Base = EXAMPLE
    failing: tuple[str, ...] | None = None
    passing: tuple[str, ...] | None = None
    file: str | None = None
    args: tuple[str, ...] = ()

    def inject(self, root: Path) -> None:
        """Create the faulty project at `root`."""
        self.base.build(root)
        for edit in self.edits:
            edit.apply(root)
        cache_example_plugin(read_package(root / PLUGIN))

    @property
    def reported_file(self) -> str:
        """The file that the diagnostic points to."""
        return self.file or self.edits[0].file

    @property
    def failing_pairs(self) -> set[str]:
        """The templates whose pairs fail."""
        return set(self.base.templates if self.failing is None else self.failing)

    @property
    def passing_pairs(self) -> set[str]:
        """The templates whose pairs are unaffected."""
        return set(self.base.templates) - self.failing_pairs if self.passing is None else set(self.passing)


def template(name: str, spec: str = "", *, runtime: str = "python") -> str:
    """Return the YAML of an AgentTemplate, with `spec` appended to its spec."""
    return f"""\
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: agent-team
  name: {name}
  labels:
    example.com/runtime: {runtime}
spec:
  modelConfig:
    name: default-model
  harnesses:
    include:
    - name: python-runtime
{spec}"""


def bindings(*entries: str) -> str:
    """Return a `tools` field. Entries are `name -> template` (Shared) or `name => template` (Dedicated)."""
    lines = ["  tools:"]
    for entry in entries:
        name, arrow, target = entry.split(" ")
        isolation = "Shared" if arrow == "->" else "Dedicated"
        lines += [
            "  - agent:",
            f"      name: {name}",
            "      description: A part of the work.",
            f"      isolation: {isolation}",
            f"      templateRef: {{name: {target}}}",
        ]
    return "\n".join(lines) + "\n"


def manifest(kind: str, name: str, spec: str, *, version: str = "v1alpha2") -> str:
    """Return the YAML of an object in the example's namespace. `spec` must be indented."""
    return f"""\
---
apiVersion: kagent.dev/{version}
kind: {kind}
metadata:
  namespace: agent-team
  name: {name}
spec:
{spec}"""


def config_map(name: str, data: str) -> str:
    """Return the YAML of a ConfigMap in the example's namespace. `data` must be indented."""
    return (
        "---\napiVersion: v1\nkind: ConfigMap\n"
        f"metadata:\n  namespace: agent-team\n  name: {name}\ndata:\n{data}"
    )
