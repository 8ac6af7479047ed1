"""Compile every agent in the two compared versions, and decide which old agent each new one continues."""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from kagent_render.access.evaluation import Access, evaluate
from kagent_render.access.profiles import Profile
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.compiler.output.layout import Owner
from kagent_render.manifests.external import is_external
from kagent_render.pipeline.inventory import RepositoryView
from kagent_render.pipeline.options import RunOptions
from kagent_render.review import topics
from kagent_render.review.deployed import DeployedFiles, list_abandoned_output, list_output_gaps
from kagent_render.review.model import LockState, SideRef, SubjectSnapshot
from kagent_render.review.snapshot import RootSnapshot
from kagent_render.sources.inferred import CompiledObjects, is_same_object, list_used
from kagent_render.sources.inventory import Inventory
from kagent_render.sources.kinds import HelmSource, Source
from kagent_render.sources.overlays import Kustomizations
from kagent_render.sources.references import ANY, is_agent, is_installation
from kagent_render.sources.releases import RemoteChart


@dataclass(eq=False)
class Side:
    """One of the two compared versions of a repository: the base or the head.

    Attributes:
        projects: The selected projects that have a `kagent-render.yaml`, by their paths.
        inferred: The projects that were inferred for all other agents.
    """

    ref: SideRef
    options: RunOptions
    files: DeployedFiles
    projects: dict[str, RootSnapshot] = field(default_factory=dict)
    inferred: list[RootSnapshot] = field(default_factory=list)
    view: RepositoryView = field(init=False)
    _sources: dict[Document, list[Source]] = field(default_factory=dict)

    @property
    def inventory(self) -> Inventory:
        """What this version deploys."""
        return self.view.inventory

    @cached_property
    def compiled(self) -> CompiledObjects:
        """The objects that any project compiles, so that their changes are shown with its agents."""
        inferred = (document for project in self.inferred for document in project.documents)
        return CompiledObjects([*self.view.project_documents, *inferred])

    @cached_property
    def access(self) -> list[Access]:
        """What is allowed in each environment."""
        projects = (*self.projects.values(), *self.inferred)
        compiled = [(found.root, found.preparation) for found in projects if found.preparation]
        gaps = list_output_gaps(self.files, self.projects.values(), lambda: self.kustomizations)
        return evaluate(self.view, compiled, output_gaps=[*gaps, *list_abandoned_output(self.view)])

    @cached_property
    def kustomizations(self) -> Kustomizations:
        """The kustomizations outside the projects' output."""
        return self.files.kustomizations(project.root for project in self.projects.values())

    @cached_property
    def outermost(self) -> set[str]:
        """The labels of the sources that no other source deploys."""
        return {source.label for source in self.inventory.sources if source.parent is None}

    @cached_property
    def installation(self) -> list[Document]:
        """The objects, such as kagent's controller, that affect all agents although none refers to them."""
        objects = filter(is_installation, self.inventory.objects)
        return [document for document in objects if not self.view.is_excluded(document.path)]

    @cached_property
    def charts(self) -> dict[str, RemoteChart]:
        """The remote charts that agents may depend on, by the label of their release."""
        charts = {}
        for source in self.inventory.sources:
            if (
                source.matters
                and isinstance(source, HelmSource)
                and isinstance(source.release.chart, RemoteChart)
            ):
                charts[source.label] = source.release.chart
        return charts

    def has_failed(self, source: Source) -> bool:
        """Return whether the other version's `source` exists here too, but could not be built."""
        return source.label in self._failed_labels or (source.is_remote and source.path in self.failed_inputs)

    @cached_property
    def failed_inputs(self) -> set[str]:
        """The files of the builds that fail. Flux and Argo CD keep what such a build deployed before."""
        inputs: set[str] = set()
        for gap in self.view.gaps:
            if gap.reason is Reason.BUILD_FAILED:
                inputs |= gap.inputs
        return inputs

    @cached_property
    def _failed_labels(self) -> set[str]:
        return {source.label for source in self.inventory.sources if source.gaps and not source.is_built}

    def find_sources(self, compiled: Document) -> Sequence[Source]:
        """Return the sources that deploy a compiled object."""
        if compiled not in self._sources:  # Many agents share one model or Harness.
            ref, self._sources[compiled] = compiled.ref, []
            for copy in self.inventory.graph.find(ref.kind, ref.namespace, ref.name or ""):
                if is_same_object(copy, compiled):
                    self._sources[compiled] += self.inventory.owners[copy]
        return self._sources[compiled]

    def list_namesakes(self, agent: AgentVersion) -> list[Source]:
        """Return the sources of every agent with this one's namespace and name."""
        copies = filter(is_agent, self.inventory.graph.find(ANY, *_name(agent.owner)))
        return [source for copy in copies for source in self.inventory.owners[copy]]

    def list_agents(self) -> Iterator[AgentVersion]:
        """Yield every agent, including those that do not compile and those of which only a lock remains."""
        for project in (*self.projects.values(), *self.inferred):
            environment = project.root.inferred
            manifests: defaultdict[tuple[str, str], list[Document]] = defaultdict(list)
            for document in filter(is_agent, project.documents):
                if not environment or document.ref in environment.agents:
                    manifests[document.ref.namespace or "", document.ref.name or ""].append(document)
            subjects = dict(project.subjects)
            # The compiler drops an agent whose manifest is too broken to name, but the review must not.
            for namespace, name in manifests.keys() - map(_name, subjects) if environment else ():
                subjects[PairRef(namespace, "agent", name)] = SubjectSnapshot(LockState.FAILED)
            for owner, state in subjects.items():
                if not environment or _name(owner) in manifests:
                    yield AgentVersion(self, project, owner, state, manifests.get(_name(owner), []))


@dataclass(eq=False)
class AgentVersion:
    """An agent or PlatformAgent in one version. `manifests` is empty if only its output exists."""

    side: Side
    project: RootSnapshot
    owner: Owner
    state: SubjectSnapshot
    manifests: Sequence[Document] = ()

    @property
    def is_inferred(self) -> bool:
        """Whether no `kagent-render.yaml` covers the agent."""
        return self.project.root.inferred is not None

    @property
    def name(self) -> str:
        """The name, without the namespace and Harness."""
        return _name(self.owner)[1]

    @cached_property
    def purpose(self) -> list[str]:
        """The agent's own prompt and image."""
        facts = self.state.prepared() if self.state.prepared else ()
        return [fact.value for fact in facts if not fact.path and fact.topic in (topics.PROMPT, topics.IMAGE)]

    @cached_property
    def used(self) -> list[Document]:
        """The agent's manifests and the objects that are compiled with them."""

        def rank(agent: Document) -> Callable[[Document], tuple[object, ...]]:
            return lambda copy: (
                not is_external(copy),
                copy.entrypoint == agent.entrypoint,
                copy.path == agent.path,
            )

        used: list[Document] = []
        for agent in self.manifests:
            used += list_used(self.project.graph, agent, rank(agent))
        return used

    @cached_property
    def sources(self) -> list[Source]:
        """The sources that deploy the agent."""
        environment = self.project.root.inferred
        sources: list[Source] = []
        for agent in self.manifests:
            sources += environment.agents[agent.ref] if environment else self.side.find_sources(agent)
        return sources

    @cached_property
    def profiles(self) -> list[Profile]:
        """What the agent has in each environment that deploys it."""
        profiles: list[Profile] = []
        for access in self.side.access:
            for agent in self.manifests:
                profiles += access.find_profiles(self.project.root, agent)
        return profiles


Match = tuple[AgentVersion | None, AgentVersion | None]
"""An agent in the base and in the head. One of them is None if the agent was added or removed."""


def match_agents(base: Sequence[AgentVersion], head: Sequence[AgentVersion]) -> Iterator[Match]:
    """Pair the agents of two versions. A renamed agent is recognized by its namespace and its prompt."""
    matches = list(_match_namesakes(base, head))
    gone = [before for before, after in matches if before and not after]
    for before, after in matches:
        if after and not before:
            earlier = next((old for old in gone if _is_renamed(old, after)), None)
            gone = [old for old in gone if old is not earlier]
            yield earlier, after
        elif after:
            yield before, after
    yield from ((before, None) for before in gone)


def _is_renamed(before: AgentVersion, after: AgentVersion) -> bool:
    """Return whether a new agent continues a removed one. The two are still compared in full."""
    # Another namespace has other Secrets, and another project is deployed separately.
    places = {(agent.owner.namespace, agent.project.root.repo_path) for agent in (before, after)}
    return (
        len(places) == 1
        and before.name != after.name
        and bool(before.purpose)
        and before.purpose == after.purpose
    )


def _match_namesakes(base: Sequence[AgentVersion], head: Sequence[AgentVersion]) -> Iterator[Match]:
    """Pair the agents that have the same namespace and name.

    An agent keeps its identity if its Harness or API version changes, or if it gains a `kagent-render.yaml`.
    If several environments define it, each new definition is compared with the old one from the same place.
    """
    namesakes: defaultdict[tuple[str, str], tuple[list[AgentVersion], list[AgentVersion]]] = defaultdict(
        lambda: ([], [])
    )
    for index, agents in enumerate((base, head)):
        for agent in agents:
            namesakes[_name(agent.owner)][index].append(agent)
    for old, new in namesakes.values():
        pairs: list[tuple[AgentVersion, AgentVersion]] = []
        gone, added = old, new
        # Each test pairs what the stricter ones left. One definition can split into two, and two can merge.
        for is_same in (_is_unmoved, _shares_place, _has_same_output, _has_same_lock):
            pairs += [pair for pair in itertools.product(gone, added) if is_same(*pair)]
            gone, added = _list_unmatched(old, new, pairs)
        # An agent that was both moved and edited is recognized only if there is no other candidate.
        if len(gone) == len(added) == 1 and _may_replace(gone[0], added[0]):
            pairs.append((gone.pop(), added.pop()))
        yield from pairs
        yield from ((before, None) for before in gone)
        for after in added:
            # An overlay may have deployed a project's agent unchanged until now.
            origins = (
                before
                for before in old
                if after.is_inferred and not before.is_inferred and _shares_place(before, after)
            )
            yield next(origins, None), after


def _list_unmatched(
    old: list[AgentVersion], new: list[AgentVersion], pairs: list[tuple[AgentVersion, AgentVersion]]
) -> tuple[list[AgentVersion], list[AgentVersion]]:
    matched = {agent for pair in pairs for agent in pair}
    return [agent for agent in old if agent not in matched], [agent for agent in new if agent not in matched]


def _name(owner: Owner) -> tuple[str, str]:
    return owner.namespace, owner.template if isinstance(owner, PairRef) else owner.name


def _has_same_lock(before: AgentVersion, after: AgentVersion) -> bool:
    """Return whether both render to the same files, so that deploying one overwrites the other."""
    is_configured = not before.is_inferred and not after.is_inferred
    is_same_project = before.project.root.repo_path == after.project.root.repo_path
    return is_configured and is_same_project and before.owner == after.owner


def _is_unmoved(before: AgentVersion, after: AgentVersion) -> bool:
    """Return whether the same build or file defines both, on the same Harness."""
    if before.is_inferred and after.is_inferred:
        return before.owner == after.owner and _shares_place(before, after)
    # The locks that a deleted project leaves behind have no manifests, and so no places.
    is_deleted_project = before.project is after.project
    return _has_same_lock(before, after) and (before.state.places == after.state.places or is_deleted_project)


def _may_replace(before: AgentVersion, after: AgentVersion) -> bool:
    """Return whether `after` can take the place of `before` in a cluster, instead of running beside it."""
    # An Agent and a PlatformAgent can share a name.
    if type(before.owner) is not type(after.owner):
        return False
    # A lock that was left behind is still deployed, so it continues only as that same lock.
    if LockState.ORPHANED in (before.state.state, after.state.state):
        return False
    # A template that attaches to several Harnesses is one agent for each of them.
    is_same_agent = before.owner == after.owner or any(
        manifest.ref.kind != "AgentTemplate" for manifest in after.manifests
    )
    # Each project's output is deployed separately, so an agent is new to the project that it moves to.
    is_same_project = before.project.root.repo_path == after.project.root.repo_path
    return is_same_agent and (before.is_inferred or after.is_inferred or is_same_project)


def _shares_place(before: AgentVersion, after: AgentVersion) -> bool:
    """Return whether one build or file deploys both. Staging's agent is no baseline for production's."""
    if not _may_replace(before, after):
        return False
    if before.is_inferred or after.is_inferred:
        return bool({source.place for source in before.sources} & {source.place for source in after.sources})
    return bool(before.state.places & after.state.places)


def _has_same_output(before: AgentVersion, after: AgentVersion) -> bool:
    """Return whether both compile to the same revision, as when only their files have moved."""
    revision = before.state.revision
    return revision is not None and revision == after.state.revision and _may_replace(before, after)
