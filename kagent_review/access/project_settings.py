"""Find the project that an agent belongs to, and read what that project adds to its manifests.

Access is worked out from the objects that a cluster gets, but some facts are in no manifest: the tool pins,
the runtime of a Harness, the servers that a plugin starts, and whether the agent compiles at all. We take
those from each project's files and from the compiler's result, and keep them in a `ProjectSettings`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from kagent_render.common.formats.document import Document
from kagent_render.compiler.model.policy import effective_image
from kagent_render.manifests.config import config_path, output_path
from kagent_render.manifests.packages.package import Package, is_text
from kagent_render.manifests.toolpins import ToolPin, read_pins
from kagent_render.pipeline.preparation import Preparation
from kagent_render.pipeline.projects import OpenedProject
from kagent_review.access.hidden import list_hidden_runs
from kagent_review.access.profiles import HarnessRuntime, Profile, ProjectSettings
from kagent_review.inventory.inferred import CompiledObjects, get_inferred, is_same_object
from kagent_review.inventory.kinds.base import Source
from kagent_review.inventory.view import RepositoryView


class ProjectIndex:
    """The compiled projects of one version of a repository. Each is named by its path, or `.` at the top.

    `evaluate` explains the arguments.

    Attributes:
        defaults: The settings of the agents that have no project.
        rendered: The names of the projects whose target is not kagent's controller.
    """

    def __init__(
        self,
        view: RepositoryView,
        compiled: Sequence[tuple[OpenedProject, Preparation]],
        pins: Mapping[tuple[str, str], ToolPin | None] | None,
    ) -> None:
        self.defaults = ProjectSettings(pins=pins or read_pins(view.top.files).by_server)
        self.rendered: set[str] = set()
        self._view = view
        self._settings: dict[str, ProjectSettings] = {}
        self._objects: dict[str, CompiledObjects] = {}
        for project, preparation in compiled:
            if project.inferred:
                _add_compiled(self.defaults, project, preparation)
            else:
                self._add(project, preparation)

    def _add(self, project: OpenedProject, preparation: Preparation) -> None:
        assert project.config is not None
        settings = ProjectSettings(
            replace(project.config.document, path=config_path(project.repo_path)),
            pins=read_pins(project.files).by_server,
            is_rendered=project.is_rendered,
            output=output_path(project.repo_path, project.config.output),
            ignores_snapshot_locations=project.config.ignores_snapshot_locations,
        )
        if project.is_review_only:  # Its agents are compiled in the inferred projects.
            settings.runtimes = self.defaults.runtimes
            settings.skill_texts = self.defaults.skill_texts
        # A rendered project deploys only what compiles, so remember which of its agents did.
        if preparation.failed and settings.is_rendered:
            settings.compiled = {outcome.pair for outcome in preparation.pairs if outcome.compiled}
        _add_compiled(settings, project, preparation)
        name = project.repo_path or "."
        self._settings[name] = settings
        self._objects[name] = CompiledObjects(preparation.documents)
        if not project.config.run_by_controller:
            self.rendered.add(name)

    def find_name(self, source: Source) -> str:
        """Return the name of the project whose directory holds a source, or "" if there is none."""
        project = self._view.find_project(source)
        return (project.repo_path or ".") if project else ""

    def find_settings(self, agent: Document, source: Source) -> ProjectSettings | None:
        """Return the settings of a deployed agent, or None if it is in a project that was not compiled."""
        if name := self.find_name(source):
            return self._settings.get(name)
        # An overlay outside a project's directory can deploy the project's agents. In that case, we look for
        # the project that compiles an equal manifest.
        owners = (self._settings[name] for name, objects in self._objects.items() if agent in objects)
        return next(owners, self.defaults)


def is_compiled_from(profile: Profile, project: OpenedProject, manifest: Document) -> bool:
    """Return whether a profile is that of the agent that `project` compiles from `manifest`."""
    # Another project or overlay may have an equal manifest, so comparing the objects is not enough.
    if inferred := get_inferred(project):
        is_own = any(source in profile.environment.stacks for source in inferred.agents.get(manifest.ref, ()))
    else:
        config = profile.project.config
        is_own = not config or config.path == config_path(project.repo_path)
    return is_own and profile.document is not None and is_same_object(profile.document, manifest)


def _add_compiled(settings: ProjectSettings, project: OpenedProject, preparation: Preparation) -> None:
    """Copy into `settings` what only the compiler knows: runtimes, plugins' servers and hidden skill text."""
    assert project.config is not None
    hidden_texts: dict[str | None, list[str]] = {}  # By digest, because many agents may share a skill.
    for outcome in preparation.pairs:
        harness, record = outcome.graph.candidate.harness, outcome.record
        if harness and record and not project.config.run_by_controller:
            settings.runtimes[harness.namespace, harness.name] = HarnessRuntime(
                effective_image(harness, preparation.policy), record.is_kagent_runtime
            )
        pair = outcome.compiled or outcome.attempted
        if pair is None:
            continue
        for node in pair.nodes:
            resolved = pair.resolved.get(node.template.key)
            if not resolved:
                continue
            servers = [server for _, pin in resolved.artifacts for server in pin.servers]
            if servers:
                ref = node.template.document.ref
                settings.plugin_servers[ref.kind, (pair.pair.namespace, ref.name or "")] = servers
        texts = settings.skill_texts.setdefault((pair.pair.namespace, pair.pair.template), [])
        for _, skill in pair.list_skills():
            if not skill.content:
                continue
            if skill.digest not in hidden_texts:
                hidden_texts[skill.digest] = _list_hidden_texts(skill.content.skill)
            texts += hidden_texts[skill.digest]


def _list_hidden_texts(skill: Package) -> list[str]:
    """Return the text of each file in a skill that has characters that a reviewer cannot see."""
    texts = [file.data.decode(errors="replace") for file in skill.files.values() if is_text(file.data)]
    return [text for text in texts if list_hidden_runs(text)]
