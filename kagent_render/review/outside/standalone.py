"""Report the changed objects on which kagent's controller acts, although no agent's lock has them.

For example, the controller connects to every RemoteMCPServer with its Secrets, whether or not an agent uses
it, and applies an EgressPolicy to the sandboxes of a SandboxTemplate. We do not judge such objects, so any
change of one is a risk, apart from its deletion. We compare what the builds produce, because a patch or a
chart's value changes an object just as its own file does.

The comparison with a cluster asks this module too, so that both agree on what the controller acts on.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.common.values import group_by
from kagent_render.manifests.config import config_path
from kagent_render.manifests.external import is_external
from kagent_render.manifests.globs import compile_filter, format_exclusion
from kagent_render.manifests.hub import KAGENT_V1_GROUP
from kagent_render.manifests.v0_versions import OLD_GROUP
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import Finding
from kagent_render.review.outside.repository import RepositoryChange, list_locked_objects
from kagent_render.review.sides.snapshot import ProjectSnapshot
from kagent_render.revision.targets import V0_TARGET, V1_TARGET

_TARGET_OF_GROUP: Final = {KAGENT_V1_GROUP: V1_TARGET, OLD_GROUP: V0_TARGET}
"""The target of the locks that can have an object of each of kagent's API groups."""

_EXEMPT_KINDS: Final = (
    # These do nothing until an agent uses them.
    "AgentTemplate",
    "ModelConfig",
    # This does nothing either, and has a lock of its own.
    "Harness",
    # This is a tool server's workload, which kmcp runs, and which we judge no more than a Deployment.
    "MCPServer",
)

DISCOVERY_LABEL: Final = "kagent.dev/discovery"
"""The only label or annotation that the controller reads here. It can stop the connection to a server."""


def acts_by_itself(document: Document) -> bool:
    """Return whether an object of kagent's API needs a review even if no agent uses it."""
    return document.ref.kind not in _EXEMPT_KINDS


def list_kagent_objects(project: ProjectSnapshot) -> list[Document]:
    """Return the objects of kagent's API groups that a project has, including copies of external ones."""
    uncompiled = project.preparation.controller_only if project.preparation else ()
    return [found for found in (*project.documents, *uncompiled) if found.ref.group in _TARGET_OF_GROUP]


def list_standalone_changes(change: RepositoryChange) -> Iterator[Finding]:
    """Yield a finding for each new or changed object of kagent's API that no lock shows."""
    old_paths = {new: old for old, new in change.moved_projects.items()}
    for path, project in change.head.projects.items():
        config = project.opened.config
        # A project with errors fails the review, and its agents may lack their locks only for that reason.
        if (
            config is None
            or not config.run_by_controller
            or not project.compilation
            or project.compilation.failed
        ):
            continue
        excused = compile_filter(config.guarded_paths or ())
        base = change.base.projects.get(old_paths.get(path, path))
        changed = _list_changed(base, project)
        if not changed:
            continue
        locked = [document for other in change.head.projects.values() for document in _list_locked(other)]
        shown = group_by(locked, lambda document: document.ref)
        of_sandboxes = _list_sandbox_policies(project)
        for document in changed:
            file = project.opened.checkout.to_repository(document.path)
            # Staging's lock says nothing about production's object of the same name, unless they are equal.
            is_locked = _read_content(document) in map(_read_content, shown[document.ref])
            # The gate passes a host that an agent had for another reason, but a sandbox would still gain it.
            is_shared = (document.ref.kind, document.ref.namespace, document.ref.name) in of_sandboxes
            if (is_shared or not is_locked) and not excused.excludes(file):
                yield _report(project, document, file)


def _list_changed(base: ProjectSnapshot | None, head: ProjectSnapshot) -> list[Document]:
    """Return the objects that the head deploys, and that the base did not deploy with the same content."""
    deployed = [found for found in list_kagent_objects(base) if not is_external(found)] if base else []
    earlier = group_by(deployed, lambda document: document.ref)
    changed = []
    for document in list_kagent_objects(head):
        if not acts_by_itself(document) or is_external(document):
            continue
        if _read_content(document) not in map(_read_content, earlier[document.ref]):
            changed.append(document)
    return changed


def _list_locked(project: ProjectSnapshot) -> Iterator[Document]:
    """Yield the objects of a project that its agents' locks copy.

    Only the controller's targets count, because other locks describe what kagent-apply does with an object.
    """
    for group, target in _TARGET_OF_GROUP.items():
        locked = list_locked_objects(agent for agent in project.agents if agent.lock.spec["target"] == target)
        for document in project.documents:
            ref = document.ref
            if ref.group == group and (ref.kind, ref.namespace, ref.name) in locked:
                yield document


def _list_sandbox_policies(project: ProjectSnapshot) -> list[tuple[str, str | None, object]]:
    """Return the kind, the namespace and the name of each EgressPolicy that a SandboxTemplate refers to."""
    policies = []
    for document in list_kagent_objects(project):
        if document.ref.kind == "SandboxTemplate":
            for reference in get_list(document.value, "spec", "egressPolicyRefs"):
                policies.append(("EgressPolicy", document.ref.namespace, get_field(reference, "name")))
    return policies


def _read_content(document: Document) -> dict[str, object]:
    """Return what the controller reads of an object. A chart puts its version into the other labels."""
    content = {key: value for key, value in document.value.items() if key not in ("metadata", "status")}
    content["metadata"] = get_field(document.value, "metadata", "labels", DISCOVERY_LABEL)
    return content


def _report(project: ProjectSnapshot, document: Document, file: str) -> Finding:
    ref = document.ref
    message = (
        f"kagent's controller acts on {ref.kind} `{ref.namespace}/{ref.name}`, but no lock shows what its"
        " change allows, so check its hosts, Secrets and images; if others review this file, add"
        f' `"{format_exclusion(file)}"` to `spec.guardedPaths` in `{config_path(project.opened.repo_path)}`'
    )
    identity = ref.kind, ref.namespace, ref.name, _read_content(document)
    return Finding(Rule.UNREVIEWED, message, file, document.position(()).line, identity)
