"""Run the checks that the compiler cannot, because they need the repository's other files or its output.

`check_sources` looks for signs that we have not read every manifest. It runs before PlatformAgents are
compiled, because their output must not be replaced if a plugin may be missing. `check_repository` runs last.
This module decides when each check applies, and whether `--strict` and `spec.accept` affect its warnings.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from kagent_render.common.diagnostics.model import Diagnostic, PairRef
from kagent_render.common.diagnostics.warnings import settle_warnings
from kagent_render.compiler.output.layout import AgentRef
from kagent_render.pipeline.guards import (
    check_overlays,
    escalate_for_missing_plugins,
    escalate_unreadable_sources,
)
from kagent_render.pipeline.harnesses import check_harness_locks
from kagent_render.pipeline.ignored import check_ignored_pins, check_unseen_edits
from kagent_render.pipeline.inputs import InputLoader
from kagent_render.pipeline.preparation import Preparation
from kagent_render.pipeline.removals import find_accidental_removals
from kagent_render.sources.discovery import Sources


def check_sources(
    loader: InputLoader, sources: Sources, declared: Collection[PairRef], diagnostics: Sequence[Diagnostic]
) -> list[Diagnostic]:
    """Return the problems of reading the manifests, as errors if output would be lost because of them.

    `declared` has the agents that the manifests define, and `diagnostics` what the compiler has reported.
    """
    problems = list(escalate_for_missing_plugins(loader.project, loader.config, sources))
    if not loader.has_output:
        return problems
    # Rendering deletes the output of an agent whose manifest is gone, so check for signs of an accident.
    removals = find_accidental_removals(loader.project, loader.config, sources, declared, diagnostics)
    return [*removals, *problems]


def check_repository(loader: InputLoader, sources: Sources, preparation: Preparation) -> Iterator[Diagnostic]:
    """Report what keeps the compiled agents from being deployed as their authors expect.

    Examples are paths that could not be read, skills that were edited after they were pinned, pinned commits
    that are not on their branch, and kustomize overlays that would modify the rendered objects. The checks of
    skills are imported late, so that projects without skills start faster.
    """
    project, config, strict = loader.project, loader.config, loader.options.strict
    if config.run_by_controller and project.repository and (preparation.packages or preparation.v0_agents):
        from kagent_render.pipeline.skill_pins import check_followed_branches

        # `--strict` does not apply to these warnings. Merging the pinned commit is what resolves them, and an
        # error would block that merge.
        yield from settle_warnings(check_followed_branches(project, preparation), config.accept, strict=False)

    declared: list[AgentRef] = [
        *(outcome.pair for outcome in preparation.outcomes),
        *(outcome.ref for outcome in preparation.platform_agents.outcomes),
    ]
    problems = list(escalate_unreadable_sources(project, config, sources, declared))
    # If skills are replaced with their working copies, the agent does get the edits.
    if preparation.packages and project.repository and loader.replace_skills is None:
        from kagent_render.pipeline.skill_pins import check_working_copies

        problems += check_working_copies(project, preparation)
    problems += (*check_ignored_pins(project), *check_unseen_edits(project))
    yield from settle_warnings(problems, config.accept, strict=strict)
    yield from check_overlays(project.checkout, sources.kustomizations, config, preparation)
    if loader.private_origins:
        from kagent_render.pipeline.logins import check_private_skills

        warnings = check_private_skills(preparation, loader.private_origins)
        yield from settle_warnings(warnings, config.accept, strict=strict)
    if loader.has_output:
        yield from check_harness_locks(preparation, config)
