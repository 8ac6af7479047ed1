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
    from kagent_render.compiler.resolve.skills import Packages, SkillRequests


@dataclasses.dataclass(frozen=True, slots=True)
class Preparation:
    """The compiled agents and PlatformAgents of a project.

    Diagnostics about PlatformAgents and their plugins are in `platform_agents`. All others are in
    `diagnostics`. `controller_only` has the objects of kagent's API that we do not compile.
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

    @property
    def outcomes(self) -> tuple[PairOutcome | V0Agent, ...]:
        """The result of compiling each agent, with the kagent 0.x agents last."""
        return (*self.pairs, *self.v0_agents)

    @property
    def failed(self) -> bool:
        """True if an error prevents writing the project without `--keep-going`."""
        return any(diagnostic.is_error for diagnostic in (*self.diagnostics, *self.platform_agents.errors))

    @property
    def all_diagnostics(self) -> list[Diagnostic]:
        """The diagnostics of documents, agents, PlatformAgents and plugins."""
        return deduplicate(
            [*self.diagnostics, *self.platform_agents.errors, *self.platform_agents.diagnostics]
        )
