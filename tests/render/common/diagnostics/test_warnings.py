"""Test the limits of `spec.accept` and `--strict`: they change warnings, and nothing else."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.warnings import AcceptedWarning, propose_entry, settle_warnings


@pytest.mark.parametrize("severity", list(Severity))
def test_error_cannot_be_accepted(severity: Severity) -> None:
    found = Diagnostic(severity=severity, reason=Reason.CREDENTIAL_LITERAL, message="This is a key.")
    entry = AcceptedWarning("CredentialLiteral", "It is public.", file="kagent-render.yaml")
    (settled,) = settle_warnings([found], [entry], strict=True)
    assert settled.severity is (Severity.ERROR if severity is Severity.ERROR else Severity.INFO)


def test_no_entry_is_proposed_that_would_be_refused() -> None:
    found = Diagnostic(severity=Severity.WARNING, reason=Reason.IMAGE_TAG_MOVED, message="The tag moved.")
    assert propose_entry(settle_warnings([found], [], strict=True)) is None
