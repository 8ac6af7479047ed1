"""Decide what a migration does with the 0.x objects in Helm templates.

A template with a line such as `name: {{ .Release.Name }}-medic` is not valid YAML, so we cannot edit it in
place. With `--expand-charts`, we *expand* it instead: the file is overwritten with its converted output. That
loses whatever the template defines but does not output with today's values, so `check_templates` refuses if
there is any such thing. `check_leftover_agents` finds the agents in templates that no project builds.

Both have to search the templates as text.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.objects import walk_keys_and_strings
from kagent_render.migrate.fields import CONVERTED_KINDS
from kagent_render.migrate.files import YAML_DOCUMENT, PendingEdits
from kagent_render.migrate.objects import Catalog, SourceObject, build_groups
from kagent_render.migrate.problems import Problem, report_blocked, report_loss
from kagent_render.pipeline.projects import OpenedProject

_OBJECT_FIELD: Final = re.compile(r"""(?m)^(?=kind:)|^( *)(?=apiVersion: *["']?kagent\.dev/)""")
"""Matches the indentation before a line such as `kind: Agent` or `apiVersion: kagent.dev/v1alpha2`."""


def check_templates(
    projects: Sequence[OpenedProject], catalog: Catalog, *, expand: bool
) -> Iterator[Problem]:
    """Report each 0.x object in a Helm template: a warning if the template is expanded, or else an error."""
    pending = PendingEdits(projects[0])
    sources = [source for source in catalog.list_old(*CONVERTED_KINDS) if source.builds[0].group.is_chart]
    expandable = set()
    for path in {source.file for source in sources}:
        objects = [other for other in catalog.objects if other.file == path]
        # The template of a packaged chart is inside an archive, so it does not exist as a file.
        if expand and pending.exists(path) and _can_expand(pending.original(path), objects):
            expandable.add(path)
    disabled = _find_disabled(projects, expandable) if expandable else {}
    for source in sources:
        if not expand:
            hint = "pass `--expand-charts` to replace the template with its converted output"
            diagnostic = report_blocked(source.written, (), "it comes from a Helm template", hint)
        elif source.file not in expandable:
            message = "cannot replace a Helm template that is packaged or also defines other objects"
            diagnostic = report_blocked(
                source.written, (), message, "move the object into a template file of its own"
            )
        elif names := ", ".join(dict.fromkeys(disabled[source.file])):
            message = f"`--expand-charts` would delete {names}, which the chart's values currently disable"
            hint = "enable those objects in the chart's values, or move them to a separate template"
            diagnostic = report_blocked(source.written, (), message, hint)
        else:
            message = (
                "this Helm template is replaced by its converted output, without its comments and values; "
                "changing the chart's values will no longer affect this file"
            )
            diagnostic = report_loss(
                source.written, (), message, "put back the template expressions that you still need"
            )
        yield Problem(source.builds[0].project, diagnostic, source)


def _can_expand(template: str, objects: Sequence[SourceObject]) -> bool:
    """Return whether a Helm template defines only kinds in `objects`, and includes no other template."""
    kinds = set(re.findall(r"""(?m)^kind: *["']?([^\s"']+)""", template))  # such as `kind: "Agent"`
    # Other files may need a `{{ define "labels" }}`, and an unindented `{{ include ... }}` may output
    # objects.
    includes_more = re.search(r"\{\{-? *define |(?m:^\{\{-? *(include|template|tpl|toYaml) )", template)
    # We never read the values of a Secret, so we could not write it back.
    return kinds == {source.ref.kind for source in objects} and "Secret" not in kinds and not includes_more


def _find_disabled(projects: Sequence[OpenedProject], templates: Collection[Path]) -> dict[Path, list[str]]:
    """Describe the objects that each template defines but that the current Helm values disable.

    An example is an Agent inside `{{ if .Values.debug }}`. To find such objects, we add a marker field to
    each one, build the chart, and see which markers are missing. Counting objects would not work, because a
    loop can output extra ones.
    """
    pending = PendingEdits(projects[0])
    for path in templates:
        pending.write(path, _OBJECT_FIELD.sub(_insert_marker, pending.original(path)))
    output: defaultdict[Path, set[str]] = defaultdict(set)
    for project in projects:
        for group in build_groups(pending.preview(project)).groups:
            for document in group.documents:
                output[group.resolve(document.path)].update(walk_keys_and_strings(document.value))

    disabled: dict[Path, list[str]] = {path: [] for path in templates}
    for path in templates:
        for field in _OBJECT_FIELD.finditer(pending.original(path)):
            # If a prompt quotes a manifest, its marker ends up inside that string.
            if not any(_name_marker(field) in text for text in output[path]):
                disabled[path].append(_describe(pending.original(path), field.start()))
    return disabled


def _name_marker(field: re.Match[str]) -> str:
    return f"kagent-migrate-offset-{field.start()}-x"


def _insert_marker(field: re.Match[str]) -> str:
    """Return a line with a marker, to go above `field` with the same indentation."""
    return f"{field[0]}{_name_marker(field)}: true\n{field[0]}"


def _describe(template: str, offset: int) -> str:
    """Return the kind and name of the object at character `offset` of a Helm template."""
    start = template.rfind("\n---", 0, offset) + 1
    kind = re.search(r"""(?m)^ *kind: *["']?(\w+)""", template[start:])
    # The name may contain actions, as in `name: {{ .Release.Name }}-medic`.
    name = re.search(r"""(?s)metadata:.*?\bname: *["']?((?:\{\{.*?\}\}|[\w.-])+)""", template[start:])
    return (kind[1] if kind else "object") + (f" `{name[1]}`" if name else "")


def check_leftover_agents(
    project: OpenedProject, converted: Collection[SourceObject], reported: Collection[SourceObject]
) -> Iterator[Diagnostic]:
    """Warn about the 0.x agents in the repository's Helm templates, except in the files of `reported` ones.

    `project` must show the files as they will be after the migration.
    """
    checkout = project.checkout
    skipped = {agent.file.resolve() for agent in reported}
    has_dependencies = any(source.ref.kind != "Agent" for source in converted)
    effect = ", which cannot use the models and MCP servers converted to 1.0" if has_dependencies else ""
    for path in checkout.files(""):
        name = checkout.to_project(path)
        if checkout.find_chart(path) is None or (project.directory / name).resolve() in skipped:
            continue
        text = checkout.peek(path).decode(errors="replace")
        for document in YAML_DOCUMENT.finditer(text):
            # A `kind: Agent` that is indented more deeply is a reference, as in an entry of `tools`.
            kind = re.search(r"""(?m)^ {0,2}kind: *["']?(Sandbox)?Agent\b""", document[0])
            # If `apiVersion` comes from a value, `declarative:` still shows that this is a 0.x agent.
            if kind and re.search(r"kagent\.dev/v1alpha[12]|(?m:^ +declarative:)", document[0]):
                offset = document.start() + kind.start()
                yield Diagnostic(
                    Reason.MIGRATION_INCOMPLETE,
                    f"the Helm template `{path}` still has the kagent 0.x {_describe(text, offset)}{effect}",
                    severity=Severity.WARNING,
                    hint="to convert it too, list its chart in `spec.entrypoints` with values that enable "
                    "it, and pass `--expand-charts`",
                    source=SourcePosition(name, text.count("\n", 0, offset) + 1, 1),
                    sensitive=True,
                )
