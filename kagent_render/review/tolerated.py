"""Keep existing errors from failing the review of a repository that has no `kagent-render.yaml`.

Such a repository cannot exclude its broken examples in `spec.sources`. An error therefore becomes a warning
if both versions have it, and none of the files involved has changed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.manifests.objects import walk_strings
from kagent_render.review.model import LockState, SubjectSnapshot
from kagent_render.review.snapshot import BLOCKED, RootSnapshot


def tolerate_old_errors(
    before: RootSnapshot, after: RootSnapshot, has_changed: Callable[[str], bool]
) -> tuple[RootSnapshot, RootSnapshot]:
    """Downgrade errors that both versions share to warnings. `has_changed` tells whether a file changed."""
    old, new = ({_identify(it) for it in side.diagnostics if it.is_error} for side in (before, after))
    touched = {
        _identify(error)
        for side in (before, after)
        for error in side.diagnostics
        if error.is_error and any(map(has_changed, _find_files(error, side)))
    }
    counted = (old ^ new) | touched
    failed = {it for it, side in before.subjects.items() if side.state is LockState.FAILED}
    failed &= {it for it, side in after.subjects.items() if side.state is LockState.FAILED}

    def tolerate(side: RootSnapshot) -> RootSnapshot:
        errors = [it for it in side.diagnostics if it.is_error]
        remaining = {it.message for it in errors if _identify(it) in counted}
        harmless = {it.message for it in errors} - remaining | ({BLOCKED} if not remaining else set())

        def update(subject: SubjectSnapshot) -> SubjectSnapshot:
            messages = tuple(it for it in subject.messages if it not in harmless)
            return replace(subject, messages=messages, state=subject.state if messages else LockState.CURRENT)

        return replace(
            side,
            root_subject=update(side.root_subject),
            subjects={it: update(each) if it in failed else each for it, each in side.subjects.items()},
            diagnostics=[it for it in errors if _identify(it) in counted],
            tolerated=[
                replace(it, severity=Severity.WARNING) for it in errors if _identify(it) not in counted
            ],
        )

    return tolerate(before), tolerate(after)


def _identify(error: Diagnostic) -> object:
    return error.reason, error.message, error.source and error.source.path


def _find_files(error: Diagnostic, side: RootSnapshot) -> Iterator[str]:
    """Yield the files involved in an error: the one it points to, build inputs and referenced manifests."""
    if side.preparation is None or error.source is None:
        return
    paths, documents = {error.source.path}, side.preparation.documents
    for entry in side.preparation.entrypoints:
        if error.source.path in (entry.path, *entry.inputs) and not entry.documents:
            paths |= entry.inputs
    names = {text for it in documents if it.ref == error.object for text in walk_strings(it.value)}
    paths.update(it.path for it in documents if it.ref.name in names)
    yield from map(side.root.checkout.to_repository, paths)
