"""Build profiles for the things that belong to no agent, so that the rules see those too.

An MCP server runs with its roles before any agent uses it, and kagent's controller serves all agents although
none refers to it. Each unused server gets a profile of its own. kagent's installation, plugins and gaps go
into one profile for each *stack*, which is a group of sources that are applied as a whole.
"""

from __future__ import annotations

from collections.abc import Iterator

from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import is_primary
from kagent_review.access.pods import read_pod
from kagent_review.access.profiler import Profiler
from kagent_review.access.profiles import Profile, ProjectSettings
from kagent_review.inventory.kinds.base import Gap, Source
from kagent_review.inventory.kinds.helm import HelmSource
from kagent_review.inventory.links.references import is_installation
from kagent_review.inventory.needs import DEFAULT_NAMESPACE
from kagent_review.inventory.view import RepositoryView


def list_shared_profiles(
    profiler: Profiler, view: RepositoryView, agents: list[Profile], gaps: list[Gap]
) -> Iterator[Profile]:
    """Yield profiles for what an environment has apart from its `agents`, and for the `gaps` in it."""
    environment = profiler.environment
    shared: dict[str, Profile] = {}

    def find_profile(source: Source | None) -> Profile:
        stack = environment.stacks[source] if source else ""
        return shared.setdefault(stack, Profile(environment, stack, ProjectSettings()))

    find_profile(None).services += environment.graph.list_chart_services()
    used = {document for agent in agents for document in agent.documents}
    installers = {environment.sources[controller] for controller in profiler.installation.controllers}
    for document, source in environment.sources.items():
        ref = document.ref
        if document in used or view.is_excluded(source.path):
            continue
        if _is_registered_server(document, source, installers):
            yield profiler.read_unused_server(document)
        # A plugin runs even if its PlatformAgent is installed from elsewhere.
        is_plugin = ref.kind == "AgentPlugin" and view.is_selected(source)
        if is_plugin or is_installation(document):
            profile, namespace = find_profile(source), ref.namespace or DEFAULT_NAMESPACE
            profile.documents[document] = namespace
            if is_plugin:
                profile.pods.append(read_pod(document, namespace, environment))
                profiler.add_account_tokens(profile, {document: namespace})
            elif ref.kind == "SandboxTemplate":  # People can use it too, through kagent's API.
                profiler.add_sandbox_template(profile, document)
            elif ref.kind == "Service":
                profile.services.append((ref.namespace or "", ref.name or ""))
    for gap in gaps:
        # We cannot tell which cluster a gap without a source is for, so it counts in every environment.
        if gap.source is None or gap.source in environment.stacks:
            find_profile(gap.source).gaps.append(gap)
    yield from shared.values()


def _is_registered_server(document: Document, source: Source, installers: set[Source]) -> bool:
    """Return whether an object is an MCP server that the repository adds to its own installation of kagent.

    `installers` are the sources that deploy kagent's controller.
    """
    if not installers:
        return False
    # The unused servers of kagent's own chart come and go with its upgrades.
    if isinstance(source, HelmSource) and source in installers:
        return False
    return document.ref.kind.endswith(("MCPServer", "ToolServer")) and is_primary(document)
