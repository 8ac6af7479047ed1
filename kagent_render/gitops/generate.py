"""The committed objects of the roots that PATH means, once everything about them was verified."""

from __future__ import annotations

import dataclasses
import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.console import ExitCode
from kagent_render.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.pipeline.check import check_root
from kagent_render.pipeline.options import no_progress
from kagent_render.pipeline.results import exit_code_for
from kagent_render.pipeline.roots import open_roots, translate_output_errors

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kagent_render.output.plan import AppliedObject
    from kagent_render.pipeline.check import RootRun
    from kagent_render.pipeline.options import Progress, RunOptions
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import Root


_SEPARATOR: Final = b"---\n"


@dataclass(frozen=True, slots=True)
class CommittedObject:
    """One object of committed files; `path` leads from its root to the one that stands for it."""

    root: Root
    path: str
    applied: AppliedObject

    @property
    def identity(self) -> tuple[str, str, str]:
        """Namespace, name and kind."""
        return self.applied.pair.namespace, self.applied.name, self.applied.kind


@dataclass(frozen=True, slots=True)
class GenerateResult:
    """What every root gave; `objects` by namespace, name and kind, none where `status` is not 0."""

    reports: Sequence[RootReport]
    objects: Sequence[CommittedObject]
    status: ExitCode

    def serialize(self, output_format: str, *, allow_empty: bool) -> bytes:
        """The objects as one text; raises EnvironmentFailure where there is none, unless that is allowed."""
        if not self.objects and not allow_empty:
            raise RenderError(
                "there is no object to apply, and Argo CD would remove what it applied before",
                _EMPTY_HINT if not any(report.agents for report in self.reports) else _AGENTS_HINT,
            )
        if output_format == "json":
            return _to_json_list(self.objects)
        return _SEPARATOR.join(item.applied.text for item in self.objects)


_EMPTY_HINT: Final = "add a Harness and a template that accept each other, or pass `--allow-empty`"
_AGENTS_HINT: Final = (
    "name the Components of platform agents in the kustomization of the operator's objects, or pass"
    " `--allow-empty`"
)


def generate_objects(settings: RunOptions) -> GenerateResult:
    """Verify every root, then take what its kustomizations list; nothing is printed."""
    reports, objects = [], []
    for opened in open_roots(settings):
        root = _as_committed(opened, settings)
        with translate_output_errors(root):
            report, entry = _generate_root(root, settings, no_progress)
        reports.append(report)
        objects += entry
    objects.sort(key=lambda entry: entry.identity)
    duplicates = list(_find_duplicates(objects))
    if duplicates:
        reports[-1] = dataclasses.replace(reports[-1], diagnostics=[*reports[-1].diagnostics, *duplicates])
    status = exit_code_for(entry for report in reports for entry in report.diagnostics)
    return GenerateResult(reports, objects if status is ExitCode.CLEAN else (), status)


def _as_committed(root: Root, settings: RunOptions) -> Root:
    """The root as a copy of a commit: what is on disk was committed, and a `.git` beside it says nothing."""
    on_disk = settings.revision is None and not settings.staged
    return dataclasses.replace(root, repository=None) if on_disk else root


def _generate_root(
    root: Root, settings: RunOptions, progress: Progress
) -> tuple[RootReport, list[CommittedObject]]:
    checked = check_root(root, settings, progress)
    objects = list(_committed_objects(checked.run)) if checked.run is not None else []
    return checked.report, objects


def _committed_objects(run: RootRun) -> Iterator[CommittedObject]:
    for item in run.planned.plan.applied:
        yield CommittedObject(run.root, f"{run.config.output}/{item.path}", item)


def _find_duplicates(objects: Iterable[CommittedObject]) -> Iterator[Diagnostic]:
    """Objects of several roots with one identity, of which only one could be applied."""
    seen: dict[tuple[str, str, str], CommittedObject] = {}
    for item in objects:
        first = seen.setdefault(item.identity, item)
        if first is not item:
            namespace, name, kind = item.identity
            yield Diagnostic(
                Reason.DUPLICATE_OBJECT,
                f"two roots give the {kind} `{name}` in `{namespace}`:"
                f" `{first.root.prefix or '.'}` and `{item.root.prefix or '.'}`",
                hint="generate each root by itself, or remove the pair from one of them",
                source=SourcePosition(item.path, 1, 1),
                sensitive=True,
            )


def _to_json_list(objects: Iterable[CommittedObject]) -> bytes:
    """A List, which is one JSON value however many objects there are."""
    from kagent_render.formats.yaml_reader import read_yaml

    items = [read_yaml(item.applied.text)[0].value for item in objects]
    document = {"apiVersion": "v1", "kind": "List", "items": items}
    return json.dumps(document, ensure_ascii=False, indent=2).encode() + b"\n"
