"""Decide how `migrate` converts each kagent 0.x object to kagent 1.0's API.

One manifest can be deployed several times. For example, an Agent in a kustomize base may be patched
differently by a staging and a production overlay. The object as it is written in its file is a
`SourceObject`, and each deployed version of it is a `DeployedObject`. We edit the file once, and the result
has to be right in every build.

So this module edits nothing. For each object it returns a converter for the manifest, the new objects that
1.0 needs beside it (such as a Harness), and an `Expectation` for each object that each build must produce
afterwards. `plan.py` makes the edits, builds again, and compares the result with the expectations.
"""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.values import value_class
from kagent_render.compiler.model.origins import SERVICE_SUFFIX
from kagent_render.manifests.external import is_external, report_missing
from kagent_render.manifests.objects import get_field, get_list, walk_fields
from kagent_render.manifests.v0 import (
    DECLARATIVE,
    NEW_GROUP,
    NOT_FOUND,
    OLD_GROUP,
    ReferenceField,
    list_references,
    merge_headers,
    service_server_spec,
)
from kagent_render.migrate.fields import NEW_VERSION, AgentConverter, Converter, server_key
from kagent_render.migrate.generated import BlockedError, Pinner, dependency_converter, harness_spec
from kagent_render.migrate.losses import blocked, check_agent, check_child, check_dependency, lossy
from kagent_render.migrate.objects import Catalog, DeployedObject, SourceObject
from kagent_render.sources.files.rewrite import add_styles

_DEPENDENCIES: Final = ("ModelConfig", "RemoteMCPServer")


@value_class
class Expectation:
    """A 1.0 object that must be deployed after the migration.

    Attributes:
        build: The deployed 0.x object that the new object replaces or was generated for.
        name: The name that is written in the file, before an overlay adds a prefix or suffix.
        value: The manifest as it must be deployed.
    """

    build: DeployedObject
    name: str
    value: Mapping[str, Any]


@dataclass
class Converted:
    """The conversion of one 0.x object.

    Attributes:
        converter: Rewrites the object's manifest and the patches that apply to it.
        generated: New objects, such as a Harness, to write after the object in the same file.
        expected: The objects that the edited files must produce when built. `plan.py` verifies this.
    """

    converter: Converter
    generated: list[dict[str, Any]] = field(default_factory=list)
    expected: list[Expectation] = field(default_factory=list)


class Conversion:
    """Converts all the 0.x objects in a `Catalog`, except those in `skipped`. The constructor does the work.

    A ModelConfig or RemoteMCPServer stays as it is while an unconverted agent uses it. Converted Agents then
    get a 1.0 copy of it.

    Attributes:
        converted: The objects to rewrite.
        problems: Each object's errors and `MigrationLossy` warnings, each with the build that it occurs in.
    """

    def __init__(
        self, catalog: Catalog, skipped: Collection[SourceObject], pinners: Mapping[Path, Pinner]
    ) -> None:
        self.converted: dict[SourceObject, Converted] = {}
        self.problems: defaultdict[SourceObject, list[tuple[DeployedObject, Diagnostic]]] = defaultdict(list)
        self._catalog = catalog
        self._pinners = pinners
        # The specs of the objects generated so far, by kind, then name, then `DeployedObject.place`.
        self._shared: defaultdict[str, dict[str, dict[object, Any]]] = defaultdict(dict)
        # The Agent for which each `(kind, namespace, name)` was generated.
        self._owners: dict[tuple[str, str | None, str], SourceObject] = {}
        candidates = [source for source in catalog.objects if source not in skipped]
        agents = [source for source in candidates if source.is_old("Agent")]
        self._agents = set(agents)
        # An Agent that another Agent calls gets a separate AgentTemplate. This applies even if the caller is
        # skipped, so that the template exists when the caller is migrated later.
        self._children: set[SourceObject] = set()
        for source in catalog.objects:
            if source.is_old("Agent"):
                self._children.update(self._find_used(source))
        self._convert_dependencies(candidates)
        for source in sorted(agents, key=self._rank):
            self._check_and_convert_agent(source)

    def _check_and_convert_agent(self, source: SourceObject) -> None:
        """Convert an Agent, unless it has an error in any of its builds, which all share one manifest."""
        problems = self.problems[source]
        for build in source.builds:
            problems.extend((build, problem) for problem in self._check(build))
        if any(problem.is_error for _, problem in problems):
            return
        try:
            self.converted[source] = self._convert_agent(source)
        except BlockedError as error:
            problems.extend((source.builds[0], problem) for problem in error.diagnostics)

    def _convert_dependencies(self, candidates: list[SourceObject]) -> None:
        # A model or server must stay on 0.x while an unconverted object uses it.
        needed: set[SourceObject] = set()
        for source in self._catalog.objects:
            if source.ref.group == OLD_GROUP and source not in self._agents:
                needed.update(used for used in self._find_used(source) if not is_external(used.written))
        for source in candidates:
            if source.is_old(*_DEPENDENCIES) and source not in needed:
                self._convert_dependency(source)

    def _rank(self, agent: SourceObject) -> tuple[bool, int, str]:
        """Return the sort key that decides in which order Agents are converted.

        An Agent can reuse objects, such as a Harness, that were generated for earlier Agents. So Agents in a
        kustomize base come first, and Agents with the same name in different files stay adjacent.
        """
        places = len(self._list_places(agent))
        has_copies = places > len(agent.builds)
        name = str(agent.ref.name) if has_copies else ""
        return is_external(agent.written), -places, name

    def _list_places(self, agent: SourceObject) -> set[object]:
        """Return the `DeployedObject.place` of every deployment of an Agent or of a copy of that Agent.

        A copy is an Agent with the same name in another file, as in a repository with one file per cluster.
        """
        places: set[object] = set()
        for build in agent.builds:
            for copy, _ in self._catalog.find(build, "Agent", build.document.ref.name or ""):
                places.update(copy_build.place for copy_build in copy.builds)
        return places

    def _find_used(self, source: SourceObject) -> Iterator[SourceObject]:
        """Yield the objects that `source` refers to in any of its builds."""
        for build in source.builds:
            for reference in _list_references(build.document):
                for used, _ in self._catalog.find(build, reference.kind, reference.name, reference.namespace):
                    yield used

    def _convert_dependency(self, source: SourceObject) -> None:
        namespaces = self._catalog.namespaces
        result = self.converted[source] = Converted(dependency_converter(source.written, namespaces))
        for build in source.builds:
            self.problems[source] += [(build, problem) for problem in check_dependency(build.document)]
            converter = dependency_converter(build.document, namespaces)
            result.converter.urls = converter.urls | result.converter.urls
            result.expected.append(
                Expectation(build, source.ref.name or "", converter.convert_patch(build.document.value))
            )

    def _check(self, build: DeployedObject) -> Iterator[Diagnostic]:
        """Report the settings that an Agent would lose, its invalid fields and its broken references."""
        agent = build.document
        problems = check_agent(agent, build.unit.config.target)
        yield from problems
        if any(problem.is_error for problem in problems):
            return
        # Look up the Agent's own name too, to find out whether it has conflicting definitions.
        own_name = ReferenceField(("metadata", "name"), "Agent", agent.ref.name or "")
        for reference in (own_name, *_list_references(agent)):
            definitions = self._catalog.find(build, reference.kind, reference.name, reference.namespace)
            if reference.kind not in NOT_FOUND:
                hint = "use `RemoteMCPServer`, `MCPServer` or `Service`"
                yield blocked(agent, reference.field, f"`{reference.kind}` is not a kind of MCP server", hint)
            elif self._find(build, reference) is None:
                yield report_missing(
                    agent,
                    NOT_FOUND[reference.kind],
                    reference.field,
                    reference.kind,
                    reference.name,
                    namespace=reference.namespace,
                )
            elif any(other.value != definitions[0][1].value for _, other in definitions):
                places = " and ".join(f"`{other.entrypoint or other.path}`" for _, other in definitions)
                hint = (
                    "keep one definition and exclude the other files in `spec.sources`, "
                    "or give each its own directory and `kagent-render.yaml`"
                )
                message = f"{reference.kind} `{reference.name}` is defined differently in {places}"
                yield agent.diagnostic(Reason.DUPLICATE_OBJECT, reference.field, message, hint=hint)
            elif definitions:
                source, used = definitions[0]
                obstacle = self._check_target(source, used, is_self=reference.field[0] != "spec")
                if obstacle:
                    why, hint = obstacle
                    message = f"it uses {reference.kind} `{reference.name}`, {why}"
                    yield blocked(agent, reference.field, message, hint)

    def _check_target(self, source: SourceObject, used: Document, *, is_self: bool) -> tuple[str, str] | None:
        """Return why a 1.0 Agent could not refer to an object, with a hint, or None if it can.

        `source` is that object as it is written, and `used` is the same object as it is deployed. `is_self`
        means that the object is the Agent itself, so the rules for sub-agents do not apply.
        """
        if used.ref.kind in _DEPENDENCIES and used.ref.api_version.endswith("v1alpha1"):
            return "which is `v1alpha1`", "rewrite that object as `kagent.dev/v1alpha2` first"
        if used.ref.kind in _DEPENDENCIES and not isinstance(used.value.get("spec"), dict):
            return "which has no `spec`", "complete that object's manifest"
        if used.ref.kind != "Agent" or is_self:
            return None
        if get_field(used.value, "spec", "type") == "BYO":
            return "but a BYO agent cannot be a sub-agent", "remove the tool, or offer that agent over MCP"
        if source not in self._agents and used.ref.group != NEW_GROUP:
            return "which cannot be migrated", "fix that Agent first"
        return None

    def _find(self, build: DeployedObject, reference: ReferenceField) -> Document | None:
        """Return the deployed object that a reference in `build` points at, or None if there is none."""
        if reference.kind == "Service":
            # kmcp creates a Service with the name of each MCPServer.
            service = self._catalog.find_service(
                build, reference.name, reference.namespace or build.document.ref.namespace
            )
            return service or self._find(build, replace(reference, kind="MCPServer"))
        definitions = self._catalog.find(build, reference.kind, reference.name, reference.namespace)
        if not definitions:
            return None
        _, document = definitions[0]
        return document

    def _convert_agent(self, source: SourceObject) -> Converted:
        """Convert an Agent, and generate the objects that it needs in 1.0.

        Raises:
            BlockedError: One of those objects cannot be generated.
        """
        converter = AgentConverter("AgentTemplate" if source in self._children else "Agent")
        result = Converted(converter)
        name = source.ref.name or ""

        # Generate the EgressPolicy, models and servers. Each is written once, but its spec may vary by build.
        needs: defaultdict[tuple[str, str, str], dict[DeployedObject, Any]] = defaultdict(dict)
        for build in source.builds:
            self._read_tools(build, converter)
            if source in self._children:
                self.problems[source] += [(build, problem) for problem in check_child(build.document)]
            for key, spec in self._list_needs(source, build):
                needs[key][build] = spec
        for (kind, replaces, preferred), specs in needs.items():
            converter.names[kind, replaces] = self._generate(
                source, result, kind, [preferred, f"{preferred}-{name}"], specs
            )

        def for_build(build: DeployedObject) -> AgentConverter:
            return replace(
                converter,
                names={key: build.rename(value) for key, value in converter.names.items()},
                templated=get_field(build.document.value, *DECLARATIVE, "promptTemplate") is not None,
                skills=list(self._pinners[build.unit.project.directory].skills(build.document)),
            )

        # In 0.x an Agent has its own runtime settings. In 1.0 they move to a Harness.
        harness_specs = {}
        for build in source.builds:
            pinner = self._pinners[build.unit.project.directory]
            model_name = for_build(build).model_name
            harness_specs[build] = harness_spec(build.document, build.unit.config, pinner, model_name)
        # A Harness with nothing but the defaults suits many Agents, so it is not named after this one.
        is_plain = any(spec.get("kagent") == {} and "env" not in spec for spec in harness_specs.values())
        names = ["kagent"] if is_plain else [f"{name}-runtime"]
        converter.names["Harness", ""] = self._generate(source, result, "Harness", names, harness_specs)

        for build in source.builds:
            result.expected += [
                Expectation(build, name, value) for value in for_build(build).convert(build.document.value)
            ]
        # The file gets the names without a prefix or suffix, because kustomize adds those when it builds.
        base = _least_patched(source, source.builds)
        result.converter = replace(
            for_build(base), names=converter.names, children=base.unit.escape(converter.children)
        )
        return result

    def _read_tools(self, build: DeployedObject, converter: AgentConverter) -> None:
        """Tell `converter` which other Agents the Agent calls as tools, since they become sub-agents."""
        for tool in get_list(build.document.value, *DECLARATIVE, "tools"):
            name, namespace = get_field(tool, "agent", "name"), get_field(tool, "agent", "namespace")
            if namespace and namespace != build.document.ref.namespace:
                converter.foreign_namespaces.add(namespace)
            # An Agent that was migrated earlier already has its AgentTemplate.
            definitions = self._catalog.find(build, "AgentTemplate", name)
            if not definitions:
                definitions = self._catalog.find(build, "Agent", name)
            for _, child in definitions:
                converter.children[name] = add_styles(get_field(child.value, "spec", "description"))

    def _list_needs(
        self, source: SourceObject, build: DeployedObject
    ) -> Iterator[tuple[tuple[str, str, str], Any]]:
        """Yield the EgressPolicy, ModelConfigs and RemoteMCPServers that must be generated for an Agent.

        Each item is `((kind, replaces, preferred name), spec)`. `replaces` identifies the 0.x model or server
        that the new object stands in for; see `AgentConverter.names`.
        """
        agent = build.document
        domains = get_list(agent.value, "spec", "sandbox", "network", "allowedDomains")
        if domains:
            destinations = [
                {"origin": f"https://{domain}"} for domain in dict.fromkeys(map(str.lower, domains))
            ]
            yield ("EgressPolicy", "", source.ref.name or ""), {"destinations": destinations}
        for reference in _list_references(agent):
            used = self._find(build, reference)
            if used is None or reference.kind in ("Agent", "ConfigMap"):
                continue
            # For an MCP server, the first four steps of the field are `spec.declarative.tools[N]`.
            tool = get_field(agent.value, *reference.field[:4])
            headers = get_list(tool, "headersFrom")
            host = f"{reference.name}.{reference.namespace or agent.ref.namespace}{SERVICE_SUFFIX}"
            if reference.kind in _DEPENDENCIES:
                owner = self._catalog.find(build, reference.kind, reference.name, reference.namespace)[0][0]
                is_new = owner in self.converted or used.ref.group == NEW_GROUP
                # The Agent can use the original if that is on 1.0 and in its own namespace. If the tool adds
                # headers it needs a copy, because they move into the server's spec.
                if is_new and not headers and used.ref.namespace == agent.ref.namespace:
                    continue
                spec = self._copy_spec(source, build, reference, used)
            else:
                # The tool names a Service or an MCPServer, so generate a RemoteMCPServer for its address.
                spec = service_server_spec(used, host)
                if spec is None:
                    hint = "set the annotation `kagent.dev/mcp-service-port` on the Service"
                    raise BlockedError(
                        blocked(agent, reference.field, f"Service `{reference.name}` has no MCP port", hint)
                    )
            if headers:
                spec["headersFrom"] = merge_headers(spec, tool)
            if reference.kind == "ModelConfig":
                yield (reference.kind, reference.name, f"{reference.name}-v1"), spec
            else:
                yield ("RemoteMCPServer", server_key(tool), reference.name), spec

    def _copy_spec(
        self, source: SourceObject, build: DeployedObject, reference: ReferenceField, used: Document
    ) -> Any:
        """Return the spec for an Agent's own copy of a model or server, and record any dropped settings."""
        spec = dependency_converter(used, self._catalog.namespaces).convert_patch(used.value)["spec"]
        spec.pop("allowedNamespaces", None)
        losses = list(check_dependency(used))
        if used.ref.namespace != build.document.ref.namespace:
            message = (
                f"widens access: `{used.ref.namespace}/{used.ref.name}` is copied to the Agent's namespace, "
                "and `allowedNamespaces` does not restrict who uses the copy"
            )
            hint = "copy the MCP server's Secrets and ConfigMaps into the Agent's namespace"
            losses.append(lossy(build.document, reference.field, message, hint))
        self.problems[source] += [(build, loss) for loss in losses]
        return spec

    def _generate(
        self,
        source: SourceObject,
        result: Converted,
        kind: str,
        names: list[str],
        specs: Mapping[DeployedObject, Any],
    ) -> str:
        """Generate an object for the Agent `source`, add it to `result`, and return the object's name.

        `specs` has the spec that the object needs in each build of the Agent. The object gets the first free
        name in `names`, or else a numbered one. An object generated for an earlier Agent is reused if it has
        the same specs and is deployed everywhere that this Agent is.
        """
        wanted: dict[object, Any] = {build.place: spec for build, spec in specs.items()}
        places_of_copies = self._list_places(source) - {build.place for build in source.builds}
        for name, provided in self._shared[kind].items():
            # The object must exist for this Agent's copies too, or they would end up with different names.
            covers_copies = places_of_copies <= provided.keys()
            if covers_copies and all(provided.get(place) == spec for place, spec in wanted.items()):
                return name

        numbered = (f"{names[-1]}-{number}" for number in itertools.count(2))
        for name in itertools.chain(names, numbered):
            if self._claim(source, kind, name):
                break
        self._shared[kind].setdefault(name, {}).update(wanted)

        def manifest(name: str, namespace: str | None, spec: Any) -> dict[str, Any]:
            metadata = {"name": name}
            if namespace:
                metadata["namespace"] = namespace
            return {"apiVersion": NEW_VERSION, "kind": kind, "metadata": metadata, "spec": spec}

        base = _least_patched(source, specs)
        result.generated.append(manifest(name, source.ref.namespace, base.unit.escape(specs[base])))
        for build, spec in specs.items():
            result.expected.append(
                Expectation(build, name, manifest(build.rename(name), build.document.ref.namespace, spec))
            )
        return name

    def _claim(self, source: SourceObject, kind: str, name: str) -> bool:
        """Reserve a name for an object generated for the Agent `source`. Return False if it is taken."""
        namespaces = {source.ref.namespace, *(build.document.ref.namespace for build in source.builds)}
        keys = [(kind, namespace, name) for namespace in namespaces]
        # Copies of one Agent, such as one per cluster, get the same names and so remain identical.
        owners = [self._owners[key] for key in keys if key in self._owners]
        if any(owner is source or owner.ref != source.ref for owner in owners):
            return False
        # The repository may already have an object of that name.
        if any(self._catalog.find(build, kind, build.rename(name)) for build in source.builds):
            return False
        self._owners.update(dict.fromkeys(keys, source))
        return True


def _least_patched(source: SourceObject, builds: Collection[DeployedObject]) -> DeployedObject:
    """Return the build in which overlays change the object least. That version is written to the base."""
    written = set(walk_fields(source.written.value))
    return min(builds, key=lambda build: len(written.symmetric_difference(walk_fields(build.document.value))))


def _list_references(agent: Document) -> Iterator[ReferenceField]:
    """Yield an Agent's references to other objects, except for calls to agents in other namespaces."""
    for reference in list_references(agent):
        is_local = reference.namespace in (None, agent.ref.namespace)
        if is_local or "agent" not in reference.field:
            yield reference
