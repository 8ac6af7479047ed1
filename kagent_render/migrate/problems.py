"""Report what stands in the way of a migration.

`migrate` has three reason codes of its own, which differ in what the user has to do:

- `MigrationBlocked` is an error. The object cannot be converted, as when its prompt is in a Secret.
- `MigrationLossy` says that a setting such as `replicas` is dropped, or that an agent gets more access.
  Nothing is written until the user accepts this with `--allow-lossy`.
- `MigrationIncomplete` names something to update by hand, such as an RBAC rule. It stops nothing.
"""

from __future__ import annotations

from collections.abc import Iterable

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import Document
from kagent_render.common.values import value_class
from kagent_render.migrate.objects import SourceObject
from kagent_render.pipeline.projects import OpenedProject


@value_class
class Problem:
    """A diagnostic from one of the projects that are migrated together.

    Attributes:
        project: The project that the diagnostic's paths are relative to.
        source: The object that has the problem, if it is known. `--keep-going` leaves it out after an error.
    """

    project: OpenedProject
    diagnostic: Diagnostic
    source: SourceObject | None = None


class BlockedError(RenderError):
    """A valid Agent cannot be converted, as when the tag of its image cannot be looked up."""

    def __init__(self, agent: Document, field: FieldPath, message: str, hint: str) -> None:
        self.diagnostic = report_blocked(agent, field, message, hint)
        super().__init__(self.diagnostic.message, hint)


def report_blocked(document: Document, field: FieldPath, message: str, hint: str) -> Diagnostic:
    """Create the error for an object that cannot be converted, even with `--allow-lossy`."""
    message = f"cannot migrate {document.ref.kind} `{document.ref.name}`: {message}"
    return document.diagnostic(Reason.MIGRATION_BLOCKED, field, message, hint=hint, sensitive=True)


def report_loss(document: Document, field: FieldPath, message: str, hint: str | None = None) -> Diagnostic:
    """Create the warning for a setting that is lost or a change that widens access."""
    return document.diagnostic(Reason.MIGRATION_LOSSY, field, message, hint=hint, severity=Severity.WARNING)


def list_errors(problems: Iterable[Problem]) -> list[Problem]:
    """Return the problems that are errors."""
    return [problem for problem in problems if problem.diagnostic.is_error]
