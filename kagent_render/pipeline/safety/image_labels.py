"""Check that a Harness's image has the runtime that the compiler assumes it has.

The compiler never opens an image. It chooses a capability record, which may say that the image is
kagent-runtime, and writes the configuration for that. If the image is something else, or lacks the Harness's
engine, the agents would fail only after they are deployed. Our images describe themselves in labels, such as
`dev.kagent.runtime.engines=python`, so we can find that out earlier.

A label is the publisher's claim. It catches a wrong or outdated image, not a malicious one.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from kagent_render import __version__
from kagent_render.artifacts.releases import ReleaseTag, parse_release
from kagent_render.common.diagnostics.commands import HintedCommand
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.compiler.model.env import Provenance
from kagent_render.compiler.validate.runtimes import USE_OUR_IMAGE
from kagent_render.manifests.pin_names import suggest_upgrade

ENGINES_LABEL: Final = "dev.kagent.runtime.engines"
VERSION_LABEL: Final = "dev.kagent.runtime.version"
TITLE_LABEL: Final = "org.opencontainers.image.title"

_PYTHON_PRERELEASE: Final = re.compile(r"(?<=\d)(a|b|rc|\.dev)(?=\d+$)")
# A number sorts before any word, as a development release does before an alpha.
_SEMVER_PRERELEASES: Final = {".dev": "-0.", "a": "-alpha", "b": "-beta", "rc": "-rc"}


def check_labels(image: Provenance, engine: str, labels: Mapping[str, str]) -> Diagnostic | None:
    """Report an image that lacks an engine of kagent-runtime, or has one older than this renderer."""
    # An image that calls itself kagent-runtime is not known to be wrong, even if it says no more.
    if ENGINES_LABEL not in labels and labels.get(TITLE_LABEL) == "kagent-runtime":
        message = f"the runtime's engines and version were not checked: the image lacks `{ENGINES_LABEL}`"
        return _report(image, Reason.PIN_NOT_CHECKED, message, USE_OUR_IMAGE, Severity.INFO)
    if ENGINES_LABEL not in labels:
        return _report(
            image,
            Reason.RUNTIME_MISMATCH,
            f"the image is expected to be kagent-runtime, but it lacks the label `{ENGINES_LABEL}`",
            f"{USE_OUR_IMAGE}; if it has another runtime, list its digest in a capability record",
        )
    if engine not in map(str.strip, labels[ENGINES_LABEL].split(",")):
        return _report(
            image,
            Reason.RUNTIME_MISMATCH,
            f"this kagent-runtime image lacks the engine `{engine}`; it has"
            f" `{sanitize_text(labels[ENGINES_LABEL])}`",
            f"use the image that is built with `--target {engine}`",
        )
    # The label is untrusted text, so we limit how much of it is parsed and shown.
    runtime, renderer = _parse_version(labels.get(VERSION_LABEL, "")[:100]), _parse_version(__version__)
    if runtime is None or renderer is None:
        message = f"the runtime's version was not checked: the label `{VERSION_LABEL}` names none"
        return _report(image, Reason.PIN_NOT_CHECKED, message, "do not override that label", Severity.WARNING)
    if runtime.version < renderer.version:
        command = suggest_upgrade(image.document, image.field, "--latest")
        return _report(
            image,
            Reason.RUNTIME_OUTDATED,
            f"the image has kagent-runtime {sanitize_text(runtime.tag)}, which is older than this renderer"
            f" ({__version__}) and may refuse its configuration",
            f"use the image of version {__version__}, as with `{command}`",
            Severity.WARNING,
            command,
        )
    return None


def _parse_version(version: str) -> ReleaseTag | None:
    """Parse one of our own versions, in which Python writes `0.2.0-rc1` as `0.2.0rc1` (PEP 440)."""
    release = parse_release(_PYTHON_PRERELEASE.sub(lambda match: _SEMVER_PRERELEASES[match[1]], version))
    return replace(release, tag=version) if release else None


def _report(
    image: Provenance,
    reason: Reason,
    message: str,
    hint: str,
    severity: Severity = Severity.ERROR,
    command: HintedCommand | None = None,
) -> Diagnostic:
    """Create a diagnostic at an image. Its source line is hidden, because an address may have a password."""
    return image.document.diagnostic(
        reason, image.field, message, hint=hint, severity=severity, sensitive=True, command=command
    )
