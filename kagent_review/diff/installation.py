"""Compare kagent's own installation, whose changes affect every agent although none refers to it.

The installation consists of kagent's controller with its roles and settings, and of the few other objects
that we cannot attribute to one agent. The review reports all their changes as one subject.
"""

from __future__ import annotations

from kagent_review.access.steps import freeze
from kagent_review.diff.abilities import compare_controller_roles
from kagent_review.diff.changes import ChangeKind
from kagent_review.diff.model import INSTALLATION, Subject, SubjectType
from kagent_review.diff.objects import Copy, ObjectComparer, list_copies
from kagent_review.diff.sides import Side
from kagent_review.inventory.links.references import ANY


def compare_installation(base: Side, head: Side, objects: ObjectComparer) -> Subject | None:
    """Return the changes to kagent itself, such as its controller's roles, or None if there are none."""
    changes = compare_controller_roles(base, head)
    # If nothing is left, kagent was uninstalled. That removes every agent, so nothing gains access.
    if new := _list_parts(head, head):
        changes += dict.fromkeys(objects.compare(_list_parts(base, head), new))
    if not changes:
        return None
    by_environment = dict.fromkeys(_list_changed_environments(base, head), tuple(changes))
    return Subject(
        SubjectType.PROJECT,
        INSTALLATION,
        "",
        ChangeKind.CHANGED,
        tuple(changes),
        by_environment=by_environment,
    )


def _list_parts(side: Side, head: Side) -> list[Copy]:
    """Return one side's controller, and its other objects that belong to no one agent."""
    graph, start = side.inventory.graph, list(side.installation)
    # The agents of a chart that could not be built are unknown, but their Secrets may be edited.
    for source in head.inventory.sources:
        if source.gaps and not head.view.is_excluded(source.path):
            start += source.guess_secrets(graph)
    # A plugin is normally compared with its PlatformAgent, but that may be installed from elsewhere.
    for plugin in graph.find("AgentPlugin", None, ANY):
        if not graph.find("PlatformAgent", plugin.ref.namespace, ANY):
            start.append(plugin)
    return list_copies(side, graph.follow(start))


def _list_changed_environments(base: Side, head: Side) -> list[str]:
    """Name the environments in which kagent's own objects, or what they refer to, differ."""
    if len(base.access) == len(head.access) == 1:
        return []
    old, new = _read_installations(base), _read_installations(head)
    return [name for name in old | new if name and old.get(name, set()) != new.get(name, set())]


def _read_installations(side: Side) -> dict[str, set[str]]:
    """Return the serialized objects of kagent's installation and all that they refer to, by environment."""
    contents = {}
    for access in side.access:
        environment = access.environment
        start = [document for document in side.installation if document in environment.sources]
        contents[environment.name] = {freeze(document.value) for document in environment.graph.follow(start)}
    return contents
