"""Describe why a build fails, and decide how serious that is.

A repository usually deploys other applications too, and their mistakes must not stop anyone's agents. So the
code that finds a problem always creates an error, and does not judge it. Whoever knows what the build is for
adds it to a `ProblemLog` with its `Impact`. Several builds can meet the same problem. It is reported once,
with the severity that follows from its greatest impact.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from enum import IntEnum, auto

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.errors import RenderError


class BuildError(RenderError):
    """An entry point cannot be built. `diagnostics` has the reasons."""

    def __init__(self, *diagnostics: Diagnostic) -> None:
        super().__init__(diagnostics[0].message, diagnostics[0].hint)
        self.diagnostics = diagnostics

    @classmethod
    def at(
        cls, position: SourcePosition, message: str, hint: str, reason: Reason = Reason.BUILD_FAILED
    ) -> BuildError:
        """Create the exception for a single error at `position`."""
        return cls(build_diagnostic(reason, position, message, hint))


def build_diagnostic(reason: Reason, position: SourcePosition, message: str, hint: str) -> Diagnostic:
    """Create a build error. Its source line is not shown, because the line may hold a Secret's value."""
    return Diagnostic(reason, message, hint=hint, source=position, sensitive=True)


def report_encrypted_input(position: SourcePosition, path: str, problem: str) -> Diagnostic:
    """Create the error for an encrypted patch or values file. `problem` comes from `describe_ciphertext`."""
    message = f"the build needs `{sanitize_text(path)}`, which {problem}"
    hint = "store it as plain text, and move its credentials to a Secret in a file of its own"
    # If the build has no agents, this becomes a warning, which must not stop `--strict` either.
    return replace(build_diagnostic(Reason.SOURCE_ENCRYPTED, position, message, hint), advisory=True)


def build_warning(
    reason: Reason, position: SourcePosition, message: str, hint: str, field: str | None = None
) -> Diagnostic:
    """Create a warning about a build. As for an error, its source line is not shown."""
    return replace(build_diagnostic(reason, position, message, hint), severity=Severity.WARNING, field=field)


class Impact(IntEnum):
    """What a build's problem means for the agents, from least to most."""

    UNRELATED = auto()
    """Nothing suggests that the build concerns an agent. The problem is a note."""
    SKIPPED = auto()
    """The build has no agents that we can see, but is deployed with some. The problem is a warning."""
    BLOCKING = auto()
    """The locks could be wrong without the build. The problem is an error."""


class ProblemLog:
    """Collects the problems of a project's builds."""

    def __init__(self) -> None:
        self._impacts: dict[Diagnostic, Impact] = {}
        self._advice: dict[Diagnostic, str] = {}

    def add(self, errors: Iterable[Diagnostic], impact: Impact, advice: str = "") -> None:
        """Record some errors. `advice` extends their hints if they block."""
        for error in errors:
            if impact > self._impacts.get(error, 0):
                self._impacts[error], self._advice[error] = impact, advice

    def is_blocking(self, error: Diagnostic) -> bool:
        """Return whether any build has found an error to be blocking."""
        return self._impacts.get(error) is Impact.BLOCKING

    def report(self) -> Iterator[Diagnostic]:
        """Yield each problem with its final severity."""
        for error, impact in self._impacts.items():
            if impact is Impact.BLOCKING:
                yield replace(error, hint="; ".join(filter(None, (error.hint, self._advice[error]))))
                continue
            yield replace(
                error,
                reason=Reason.SOURCE_SKIPPED,
                severity=Severity.WARNING if impact is Impact.SKIPPED else Severity.INFO,
                message=f"skipped manifests that cannot be built: {error.message}",
                # A mistake passes even `--strict`. A remote base does not, because it works in the cluster,
                # and may deploy agents there that we cannot see.
                advisory=error.advisory or error.reason is Reason.BUILD_FAILED,
            )
