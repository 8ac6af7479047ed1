"""Complete a project with the models and MCP servers that kagent's chart supplies.

An agent often refers to an object such as `default-model-config`, which no manifest defines because kagent's
Helm chart creates it. To run that agent locally, we use the review's inventory to build the charts that the
repository deploys, and take the missing objects from them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from kagent_render import Options, Plan, Project, ToolServer
from kagent_render.common.formats.document import Document
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.projects import open_existing_projects


def preview(project: Project, *, offline: bool = False, skills: Mapping[str, Path] | None = None) -> Plan:
    """Return `Project.preview`, with the objects that the project refers to and that a chart installs."""

    def find_missing(documents: Sequence[Document]) -> list[Document]:
        from kagent_review.inventory.chart_objects import find_chart_objects  # slow to import

        return find_chart_objects(documents, RunOptions(project.path, offline=offline), no_progress)

    return project.preview(Options(offline=offline), skills=skills, find_missing=find_missing)


def list_chart_servers(project: Project) -> list[ToolServer]:
    """Return the MCP servers of agents that the project deploys but does not compile, such as a chart's."""
    from kagent_review.inventory.view import open_view  # slow to import

    options = RunOptions(project.path, offline=True)
    (opened,) = open_existing_projects(options)
    servers = []
    for inferred in open_view(options, no_progress).infer_projects():
        other = replace(opened, config=inferred.config, inferred=inferred.inferred)
        servers += preview(Project(other, options), offline=True).servers
    return [server for server in servers if server.is_used]
