"""Compile a `kagent/v1` project as a cluster has it, so that its locks can be compared with those of Git.

We start from the Agents and Harnesses that Git locks, and follow the references of their live versions. An
object that nothing leads to is in no lock. If it is one of kagent's, `unlocked.py` compares it. The many
unrelated ConfigMaps of a namespace are never decoded or shown.

Whoever can edit the cluster writes this input. We therefore download nothing that it names, and take the
project's settings, its tool pins, its skills and the key names of its Secrets from Git.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from functools import partial

from kagent_render.agentplugin.outcomes import PlatformAgents
from kagent_render.common.diagnostics.model import deduplicate
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import ClusterLocator, Document, as_mapping
from kagent_render.common.formats.fields import get_field
from kagent_render.compiler.prepare import prepare
from kagent_render.compiler.resolve.skills import Packages, SkillRequests
from kagent_render.compiler.validate.project import ProjectInputs, validate
from kagent_render.manifests.decoding import decode_document
from kagent_render.manifests.external import is_external, is_stand_in
from kagent_render.manifests.hub import KAGENT_V1_GROUP, ObjectKey
from kagent_render.manifests.source_identity import format_source
from kagent_render.manifests.supporting import declares_secret
from kagent_render.packages.errors import ArtifactError
from kagent_render.pipeline.check import assume_rendered
from kagent_render.pipeline.model.options import RunOptions
from kagent_render.pipeline.planning.agents import render_agents
from kagent_render.pipeline.reporting.results import Compilation
from kagent_render.review.kubectl import KagentObjects
from kagent_render.review.sides.snapshot import ProjectSnapshot


@dataclass
class Selection:
    """The objects from which the cluster's side of a project is compiled.

    Attributes:
        documents: The live objects. Git's own version takes the place of one that is missing or was not read,
            so that the rest of its agents can still be compared.
        missing: Git's objects that the cluster lacks.
        known_by_name: The objects that an agent uses, but of which Git has only a stand-in.
    """

    documents: list[Document] = field(default_factory=list)
    missing: list[Document] = field(default_factory=list)
    known_by_name: set[ObjectKey] = field(default_factory=set)

    @property
    def keys(self) -> set[ObjectKey]:
        """The keys of the `documents`."""
        return {ObjectKey.of(document.ref) for document in self.documents}


def index_manifests(git: Compilation) -> dict[ObjectKey, Document]:
    """Return a project's objects of kagent 1.x's API and its ConfigMaps, including its external copies."""
    manifests = {}
    for document in (*git.preparation.documents, *git.preparation.controller_only):
        if document.ref.group == KAGENT_V1_GROUP or document.ref.kind == "ConfigMap":
            manifests[ObjectKey.of(document.ref)] = document
    return manifests


def select_objects(git: Compilation, cluster: KagentObjects, agents: Collection[ObjectKey]) -> Selection:
    """Return the live versions of some `agents` and of the project's Harnesses, with all that they use."""
    manifests = index_manifests(git)
    selection = Selection()
    waiting = [*agents, *(key for key in manifests if key.kind == "Harness")]
    visited = set()
    while waiting:
        key = waiting.pop()
        if key in visited:
            continue
        visited.add(key)

        in_git = git.preparation.index.get(key)
        if in_git and is_stand_in(in_git.document):
            selection.known_by_name.add(key)
            continue
        manifest = manifests.get(key)
        if live := cluster.objects.get(key):
            document = _keep_content(live, manifest)
        elif manifest is None:  # The compiler gives it a stand-in, which the gate stops.
            continue
        elif key.namespace in cluster.unread:
            document = manifest
        else:
            document = manifest
            selection.missing.append(manifest)

        selection.documents.append(document)
        if resource := decode_document(document, for_controller=True).resource:
            waiting += (reference.target for reference in resource.references())
    return selection


def _keep_content(live: Document, manifest: Document | None) -> Document:
    """Return a live object without its status, and without the metadata that a deployer has added.

    Argo CD, Flux and Helm all put labels on what they apply. kagent's controller acts on none of them.
    """
    labels = {}
    if manifest:
        written = as_mapping(get_field(manifest.value, "metadata", "labels"))
        applied = as_mapping(get_field(live.value, "metadata", "labels"))
        labels = {name: value for name, value in applied.items() if name in written}
    value = {name: part for name, part in live.value.items() if name != "status"}
    value["metadata"] = {"namespace": live.ref.namespace, "name": live.ref.name, "labels": labels}
    # A lock says whether an object is an external copy, which the compiler reads from its path.
    path = manifest.path if manifest and is_external(manifest) else live.path
    return Document(path, value, ClusterLocator())


def compile_objects(git: Compilation, documents: Iterable[Document], options: RunOptions) -> ProjectSnapshot:
    """Compile the documents of a `Selection` with the settings of the project in Git."""
    known = git.preparation
    secrets = [document for document in known.documents if declares_secret(document)]
    inputs = ProjectInputs(
        documents=(*documents, *secrets),
        config=git.config,
        records=known.records,
        pins=known.index.tool_pins,
        strict=False,
        use_local_skills=None,
    )
    validated = validate(inputs)
    pairs, problems = prepare(validated, partial(_reuse_packages, known.packages))
    preparation = replace(
        known,
        documents=tuple(inputs.documents),
        index=validated.index,
        pairs=tuple(pairs),
        diagnostics=(),
        platform_agents=PlatformAgents(),
        v0_agents=(),
        entrypoint_errors=(),
        withheld={},
    )
    agents = render_agents(preparation, git.config)

    # A problem of another kind, such as a pin that no server uses, is about the repository.
    diagnostics = [found for found in problems if found.object and found.object.group == KAGENT_V1_GROUP]
    for agent in agents:
        diagnostics += agent.diagnostics
    compilation = assume_rendered(git.project, options, preparation, agents)
    return ProjectSnapshot(git.project, deduplicate(diagnostics), compilation, sources_only=True)


def _reuse_packages(known: Packages, requests: SkillRequests) -> Packages:
    """Answer the compiler with the skills and plugins that Git names, and with an error for any other."""
    packages = dict(known)
    for source in requests.keys() - known.keys():
        packages[source] = ArtifactError(
            Reason.ARTIFACT_NOT_READ,
            f"Git does not lock {format_source(source)}, so it was not downloaded",
            "remove it from the cluster's object, or add it in a pull request",
        )
    return packages
