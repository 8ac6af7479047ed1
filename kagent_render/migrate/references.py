"""Follow the references of a kagent 0.x Agent, and check that they will still work in 1.0.

An Agent can be converted only together with what it uses. For example, if `medic` calls the Agent `triage` as
a tool, `triage` becomes its sub-agent, which is impossible if `triage` has its own image. An overlay can
rename or replace any object, so references are followed separately in each build of the Agent.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.manifests.external import report_missing
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.v0 import NEW_GROUP, NOT_FOUND, ReferenceField, list_references
from kagent_render.migrate.fields import DEPENDENCY_KINDS
from kagent_render.migrate.objects import Catalog, Definition, DeployedObject, SourceObject
from kagent_render.migrate.problems import report_blocked


def list_kept_references(agent: Document) -> Iterator[ReferenceField]:
    """Yield an Agent's references, except for calls to agents in other namespaces, which are dropped."""
    for reference in list_references(agent):
        is_local = reference.namespace in (None, agent.ref.namespace)
        if is_local or "agent" not in reference.field:
            yield reference


def list_used(catalog: Catalog, users: Iterable[SourceObject]) -> Iterator[SourceObject]:
    """Yield the objects that `users` refer to in any of their builds."""
    for user in users:
        for build in user.builds:
            for reference in list_kept_references(build.document):
                for used in catalog.find(build, reference.kind, reference.name, reference.namespace):
                    yield used.source


def find_target(catalog: Catalog, build: DeployedObject, reference: ReferenceField) -> Document | None:
    """Return the deployed object that a reference in `build` points at, or None if there is none."""
    if reference.kind == "Service":
        service = catalog.find_service(
            build, reference.name, reference.namespace or build.document.ref.namespace
        )
        # kmcp creates a Service with the name of each MCPServer.
        return service or find_target(catalog, build, replace(reference, kind="MCPServer"))
    definitions = catalog.find(build, reference.kind, reference.name, reference.namespace)
    return definitions[0].deployed if definitions else None


def check_references(
    catalog: Catalog, build: DeployedObject, migrating: Collection[SourceObject]
) -> Iterator[Diagnostic]:
    """Yield an error for each object that an Agent uses, but that is missing, ambiguous or unusable in 1.0.

    `migrating` has the Agents that are being converted, and that can therefore become sub-agents.
    """
    agent = build.document
    # Look up the Agent's own name too, to find out whether it has conflicting definitions.
    own_name = ReferenceField(("metadata", "name"), "Agent", agent.ref.name or "")
    for reference in (own_name, *list_kept_references(agent)):
        kind, name = reference.kind, reference.name
        definitions = catalog.find(build, kind, name, reference.namespace)
        if kind not in NOT_FOUND:
            hint = "use `RemoteMCPServer`, `MCPServer` or `Service`"
            yield report_blocked(agent, reference.field, f"`{kind}` is not a kind of MCP server", hint)
        elif (target := find_target(catalog, build, reference)) is None:
            yield report_missing(
                agent, NOT_FOUND[kind], reference.field, kind, name, namespace=reference.namespace
            )
        elif any(other.value != target.value for _, other in definitions):
            places = " and ".join(f"`{other.entrypoint or other.path}`" for _, other in definitions)
            yield agent.diagnostic(
                Reason.DUPLICATE_OBJECT,
                reference.field,
                f"{kind} `{name}` is defined differently in {places}",
                hint="keep one definition and exclude the other files in `spec.sources`, "
                "or give each its own directory and `kagent-render.yaml`",
            )
        elif reference is own_name or kind == "Service":
            continue
        elif obstacle := _find_obstacle(definitions[0], migrating):
            why, hint = obstacle
            yield report_blocked(agent, reference.field, f"it uses {kind} `{name}`, {why}", hint)


def _find_obstacle(target: Definition, migrating: Collection[SourceObject]) -> tuple[str, str] | None:
    """Return why a 1.0 Agent could not refer to an object, with a hint, or None if it can."""
    ref, spec = target.deployed.ref, target.deployed.value.get("spec")
    if ref.kind in DEPENDENCY_KINDS and ref.api_version.endswith("v1alpha1"):
        return "which is `v1alpha1`", "rewrite that object as `kagent.dev/v1alpha2` first"
    if ref.kind in DEPENDENCY_KINDS and not isinstance(spec, dict):
        return "which has no `spec`", "complete that object's manifest"
    if ref.kind == "Agent" and get_field(spec, "type") == "BYO":
        return "but a BYO agent cannot be a sub-agent", "remove the tool, or offer that agent over MCP"
    if ref.kind == "Agent" and ref.group != NEW_GROUP and target.source not in migrating:
        return "which cannot be migrated", "fix that Agent first"
    return None
