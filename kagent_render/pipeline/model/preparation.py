"""The compiled form of a whole project, with all three kinds of agent. `compile.py` builds it.

Those are AgentTemplates on a Harness (`pairs`), Agents of kagent 0.x (`v0_agents`), and the PlatformAgents of
kube-agents. Each kind has its own compiler, and this record brings their results together.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

from kagent_render.agentplugin.outcomes import PlatformAgents
from kagent_render.common.diagnostics.model import (
    Diagnostic,
    deduplicate,
)
from kagent_render.common.formats.document import Document
from kagent_render.compiler.capabilities.records import RecordSet
from kagent_render.compiler.controller.v0.model import V0Agent
from kagent_render.compiler.prepare import PairOutcome
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.index import ObjectIndex

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kagent_render.compiler.resolve.skills import Packages, SkillRequests
    from kagent_render.revision.layout import AgentRef


@dataclasses.dataclass(frozen=True, slots=True)
class Preparation:
    """The compiled agents and PlatformAgents of a project.

    Attributes:
        diagnostics: All problems but those in `platform_agents` and `entrypoint_errors`.
        controller_only: The objects of kagent's API that we do not compile.
        entrypoint_errors: Why `spec.entrypoints` may differ from what is deployed. Unlike other errors, these
            never mean that we have missed a manifest.
        withheld: The agents whose output must stay as it is because of one of those errors, with that error.
        lacks_entrypoints: Whether the builds were only discovered, so that nothing may be written.
    """

    documents: tuple[Document, ...]
    index: ObjectIndex
    pairs: tuple[PairOutcome, ...]
    diagnostics: tuple[Diagnostic, ...]
    records: RecordSet
    platform_agents: PlatformAgents
    entrypoints: tuple[EntryPoint, ...] = ()
    v0_agents: tuple[V0Agent, ...] = ()
    packages: Packages = dataclasses.field(default_factory=dict)
    requests: SkillRequests = dataclasses.field(default_factory=dict)
    controller_only: tuple[Document, ...] = ()
    entrypoint_errors: tuple[Diagnostic, ...] = ()
    withheld: Mapping[AgentRef, Diagnostic] = dataclasses.field(default_factory=dict)
    lacks_entrypoints: bool = False

    @property
    def outcomes(self) -> tuple[PairOutcome | V0Agent, ...]:
        """The result of compiling each agent, with the kagent 0.x agents last."""
        return (*self.pairs, *self.v0_agents)

    @property
    def failed(self) -> bool:
        """True if an error prevents writing the project without `--keep-going`."""
        diagnostics = (*self.entrypoint_errors, *self.diagnostics, *self.platform_agents.errors)
        return any(diagnostic.is_error for diagnostic in diagnostics)

    @property
    def all_diagnostics(self) -> list[Diagnostic]:
        """The diagnostics of documents, agents, PlatformAgents and plugins."""
        return deduplicate(
            [
                *self.entrypoint_errors,
                *self.diagnostics,
                *self.platform_agents.errors,
                *self.platform_agents.diagnostics,
            ]
        )
