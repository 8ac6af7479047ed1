"""Check the fields that only kagent's controller implements: a workspace, and a container's capabilities."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.fields import get_field
from kagent_render.compiler.targets.kagent_refusals import check_agent_name, check_workspace, is_ref_name
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import Agent, Harness, ManifestObject

_COMMIT: Final = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}", re.IGNORECASE)


def check_controller_fields(
    agent: Agent | None, harness: Harness, config: RenderConfig
) -> Iterator[Diagnostic]:
    """Refuse these fields if kagent-apply runs the agent, and otherwise check them as kagent does."""
    if config.run_by_controller:
        if agent:
            yield from check_agent_name(agent)
            yield from check_workspace(agent, harness)
            yield from _check_commits(agent)
        return
    if agent and agent.repositories:
        yield _report_unsupported(agent, "workspace", "check out a repository", config)
    capabilities = get_field(harness.spec, "securityContext", "capabilities") or {}
    if any(capabilities.values()):
        yield _report_unsupported(harness, "securityContext", "change a container's capabilities", config)


def _report_unsupported(owner: ManifestObject, name: str, action: str, config: RenderConfig) -> Diagnostic:
    hint = f"remove `{name}`, or run the agent with kagent's controller and the target `kagent/v1`"
    severity = Severity.ERROR
    if config.replaces_runtimes:  # A local run of such an agent is still useful without the field.
        hint = f"to try `{name}`, deploy the agent to a cluster with kagent"
        severity = Severity.WARNING
    message = f"kagent-apply cannot {action}"
    return owner.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED, ("spec", name), message, hint=hint, severity=severity
    )


def _check_commits(agent: Agent) -> Iterator[Diagnostic]:
    for index, repository in enumerate(agent.repositories):
        # kagent refuses any other `ref`, which has a warning of its own.
        if is_ref_name(repository.ref) and not _COMMIT.fullmatch(repository.ref):
            yield agent.document.diagnostic(
                Reason.SOURCE_NOT_IMMUTABLE,
                ("spec", "workspace", "repositories", index, "ref"),
                "kagent resolves this `ref` at each preparation, so its files can change without a review",
                hint="use the full ID of a commit",
                severity=Severity.WARNING,
            )
