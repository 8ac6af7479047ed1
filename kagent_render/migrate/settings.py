"""Check and update the `kagent-render.yaml` of a project that is being migrated.

The new Harnesses need values that no 0.x manifest has, so they come from the project's settings:

    spec:
      target: kagent/v0
      substrate:
        workerPool: agents
        snapshotLocation: s3://example-snapshots/ops

A project with the target `kagent/v0` moves to `kagent/v1`. It had no use for `substrate` so far, so it gets
placeholders and a warning if the values are missing. Any other project keeps its target, and must set them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.values import group_by
from kagent_render.manifests.config import SUBSTRATE_PLACEHOLDERS, V0_TARGET, V1_TARGET, RenderConfig
from kagent_render.manifests.objects import get_field
from kagent_render.migrate.conversion import Conversion
from kagent_render.migrate.objects import Catalog
from kagent_render.migrate.problems import Problem
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.files.rewrite import Replacement


def switch_target(project: OpenedProject) -> OpenedProject:
    """Return a project as it will be configured after the migration. This edits no file."""
    config = project.config
    if config is None or config.target != V0_TARGET:
        return project
    substrate = replace(
        config.substrate,
        worker_pool=config.substrate.worker_pool or SUBSTRATE_PLACEHOLDERS["workerPool"],
        snapshot_location=config.substrate.snapshot_location or SUBSTRATE_PLACEHOLDERS["snapshotLocation"],
    )
    return replace(project, config=replace(config, target=V1_TARGET, substrate=substrate))


def edit_target(value: Any) -> Replacement | None:
    """Rewrite the document in `kagent-render.yaml` for `kagent/v1`. Return None if it needs no change."""
    if get_field(value, "spec", "target") != V0_TARGET:
        return None
    return Replacement([{**value, "spec": {**value["spec"], "target": V1_TARGET}}])


def check_settings(projects: Sequence[OpenedProject], catalog: Catalog) -> Iterator[Problem]:
    """Report the settings that each project lacks, but that the Harnesses of its Agents need."""
    builds = [build for agent in catalog.list_old("Agent") for build in agent.builds]
    for project in projects:
        agents = [build.document for build in builds if build.project is project]
        if agents and project.config and (missing := _list_missing_settings(project.config, agents)):
            names = ", ".join(sorted({f"`{agent.ref.name}`" for agent in agents}))
            error = project.config.document.diagnostic(
                Reason.CONFIG_INVALID,
                ("spec",),
                f"`kagent-render.yaml` lacks the settings needed to create a Harness for {names}",
                hint=f"add {', '.join(missing)}",
            )
            yield Problem(project, error)


def _list_missing_settings(config: RenderConfig, agents: Sequence[Document]) -> list[str]:
    # kagent's controller has a default image, and a BYO ("bring your own") agent names one itself.
    needs_image = config.target not in (None, V1_TARGET) and any(
        get_field(agent.value, "spec", "type") != "BYO" for agent in agents
    )
    present = {
        "target": config.target,
        "substrate.workerPool": config.substrate.worker_pool,
        "substrate.snapshotLocation": config.substrate.snapshot_location or config.ignores_snapshot_locations,
        "images.kagent": not needs_image or config.images.get("kagent") or config.images.get("python"),
    }
    return [f"`spec.{name}`" for name, value in present.items() if not value]


def check_placeholders(conversion: Conversion) -> Iterator[Problem]:
    """Warn about each placeholder, from `init` or `switch_target`, that is copied into a new Harness."""
    harnesses = [expected for expected in conversion.expected if expected.ref.kind == "Harness"]
    for in_project in group_by(harnesses, lambda harness: harness.build.project.directory).values():
        group = in_project[0].build.group
        files = sorted({os.path.relpath(harness.source.file) for harness in in_project})
        names = ", ".join(f"`{file}`" for file in files)
        for key, value, harness_field in (
            ("workerPool", group.config.substrate.worker_pool, "workerPoolRef.name"),
            ("snapshotLocation", group.config.substrate.snapshot_location, "snapshotPolicy.location"),
        ):
            if value == SUBSTRATE_PLACEHOLDERS[key]:
                warning = group.config.document.diagnostic(
                    Reason.MIGRATION_INCOMPLETE,
                    ("spec", "substrate", key),
                    f"the placeholder `{value}` is copied into the new Harnesses",
                    hint=f"set `spec.substrate.{key}` before you migrate; "
                    f"if that is too late, edit `spec.substrate.{harness_field}` of each Harness in {names}",
                    severity=Severity.WARNING,
                )
                yield Problem(group.project, warning)
