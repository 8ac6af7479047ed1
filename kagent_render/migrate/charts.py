"""Check Helm templates before a migration. A template is not valid YAML, so it cannot be edited in place."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.migrate.files import PendingEdits
from kagent_render.migrate.objects import SourceObject, read_units
from kagent_render.pipeline.projects import OpenedProject

_OBJECT_FIELD: Final = re.compile(r"""(?m)^(?=kind:)|^( *)(?=apiVersion: *["']?kagent\.dev/)""")
"""Matches the indentation of a field at the top level of an object."""
_MARKER: Final = "kagent-migrate-offset-"


def can_expand(template: str, objects: Sequence[SourceObject]) -> bool:
    """Return whether a Helm template defines only kinds in `objects`, and includes no other template."""
    kinds = set(re.findall(r"""(?m)^kind: *["']?([^\s"']+)""", template))
    includes_more = re.search(r"\{\{-? *define |(?m:^\{\{-? *(include|template|tpl|toYaml) )", template)
    return kinds == {source.ref.kind for source in objects} and "Secret" not in kinds and not includes_more


def find_disabled(projects: Sequence[OpenedProject], templates: Collection[Path]) -> dict[Path, list[str]]:
    """Describe the objects that each template defines but that the current Helm values disable.

    Replacing the template with its output would delete those objects. To find them, the chart is built with a
    marker field added to each object. Counting objects would not work, because a loop can output extra ones.
    """
    workspace = PendingEdits(projects[0])
    for path in templates:
        text = workspace.original(path)
        workspace.write(path, _OBJECT_FIELD.sub(_insert_marker, text))
    output: defaultdict[Path, str] = defaultdict(str)
    if templates:
        for project in projects:
            for unit in read_units(workspace.preview(project))[1]:
                for document in unit.documents:
                    output[unit.resolve(document.path)] += repr(document.value)
    disabled = {}
    for path in templates:
        text = workspace.original(path)
        offsets = (match.start() for match in _OBJECT_FIELD.finditer(text))
        missing = (_describe(text, offset) for offset in offsets if f"{_MARKER}{offset}-" not in output[path])
        disabled[path] = list(dict.fromkeys(missing))
    return disabled


def _insert_marker(field: re.Match[str]) -> str:
    return f"{field[0]}{_MARKER}{field.start()}-x: true\n{field[0]}"


def _describe(template: str, offset: int) -> str:
    """Return the kind and name of the object at character `offset` of a Helm template."""
    start = template.rfind("\n---", 0, offset) + 1
    kind = re.search(r"""(?m)^ *kind: *["']?(\w+)""", template[start:])
    name = re.search(r"""(?s)metadata:.*?\bname: *["']?((?:\{\{.*?\}\}|[\w.-])+)""", template[start:])
    return (kind[1] if kind else "object") + (f" `{name[1]}`" if name else "")


def check_leftover_agents(
    project: OpenedProject, converted: Collection[SourceObject], reported: Collection[Path]
) -> Iterator[Diagnostic]:
    """Warn about the 0.x agents in the repository's Helm templates, except for the templates in `reported`.

    `project` must show the files as they will be after the migration.
    """
    checkout = project.checkout
    skipped = {path.resolve() for path in reported}
    has_dependencies = any(source.ref.kind != "Agent" for source in converted)
    effect = ", which cannot use the models and MCP servers converted to 1.0" if has_dependencies else ""
    for path in checkout.files(""):
        name = checkout.to_project(path)
        if checkout.find_chart(path) is None or (project.directory / name).resolve() in skipped:
            continue
        text = checkout.peek(path).decode(errors="replace")
        for match in re.finditer(r"(?ms)^(?!---).*?(?=^---|\Z)", text):
            kind = re.search(r"""(?m)^ {0,2}kind: *["']?(Sandbox)?Agent\b""", match[0])
            if kind and re.search(r"kagent\.dev/v1alpha[12]|(?m:^ +declarative:)", match[0]):
                offset = match.start() + kind.start()
                yield Diagnostic(
                    Reason.MIGRATION_INCOMPLETE,
                    f"the Helm template `{path}` still has the kagent 0.x {_describe(text, offset)}{effect}",
                    severity=Severity.WARNING,
                    hint="to convert it too, list its chart in `spec.entrypoints` with values that enable "
                    "it, and pass `--expand-charts`",
                    source=SourcePosition(name, text.count("\n", 0, offset) + 1, 1),
                    sensitive=True,
                )
