"""Decide how to convert each 0.x object, and which objects each build must produce after the migration."""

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
from kagent_render.migrate.objects import Build, Catalog, SourceObject
from kagent_render.sources.files.rewrite import add_styles

_DEPENDENCIES: Final = ("ModelConfig", "RemoteMCPServer")


@dataclass(frozen=True, slots=True)
class Expectation:
    """A 1.0 object that must be deployed after the migration.

    Attributes:
        build: The deployed 0.x object that the new object replaces or was generated for.
        name: The name that is written in the file, before an overlay adds a prefix or suffix.
        value: The manifest as it must be deployed.
    """

    build: Build
    name: str
    value: Mapping[str, Any]


@dataclass(slots=True)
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
    """Converts all the 0.x objects in a `Catalog`, except those in `skipped`.

    A ModelConfig or RemoteMCPServer stays as it is while an unconverted agent uses it. Converted Agents
    then get a 1.0 copy of it.

    Attributes:
        converted: The objects to rewrite.
        findings: Each object's errors and `MigrationLossy` warnings, each with the build that it occurs in.
    """

    def __init__(
        self, catalog: Catalog, skipped: Collection[SourceObject], pinners: Mapping[Path, Pinner]
    ) -> None:
        self.converted: dict[SourceObject, Converted] = {}
        self.problems: defaultdict[SourceObject, list[tuple[Build, Diagnostic]]] = defaultdict(list)
        self._catalog = catalog
        self._pinners = pinners
        self._shared: defaultdict[str, dict[str, dict[object, Any]]] = defaultdict(dict)
        self._owners: dict[tuple[str, str | None, str], SourceObject] = {}
        candidates = [source for source in catalog.objects if source not in skipped]
        agents = [source for source in candidates if source.is_old("Agent")]
        self._agents = set(agents)
        # An Agent that another Agent calls gets a separate AgentTemplate. This applies even if the caller is
        # skipped, so that the template exists when the caller is migrated later.
        self._children = {
            used for source in catalog.objects if source.is_old("Agent") for used in self._find_used(source)
        }
        self._convert_dependencies(candidates)
        for source in sorted(agents, key=self._rank):
            self.problems[source] += [
                (build, problem) for build in source.builds for problem in self._check(build)
            ]
            try:
                if not any(problem.is_error for _, problem in self.problems[source]):
                    self.converted[source] = self._convert_agent(source)
            except BlockedError as error:
                self.problems[source] += [(source.builds[0], problem) for problem in error.diagnostics]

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
        return is_external(agent.written), -places, str(agent.ref.name) if places > len(agent.builds) else ""

    def _list_places(self, agent: SourceObject) -> set[object]:
        """Return the `Build.place` of every deployment of an Agent or of a copy of that Agent.

        A copy is an Agent with the same name in another file, as in a repository with one file per cluster.
        """
        found = (self._catalog.find(build, "Agent", build.document.ref.name or "") for build in agent.builds)
        return {build.place for copies in found for copy, _ in copies for build in copy.builds}

    def _find_used(self, source: SourceObject) -> Iterator[SourceObject]:
        for build in source.builds:
            for reference in _list_references(build.document):
                yield from (
                    used
                    for used, _ in self._catalog.find(
                        build, reference.kind, reference.name, reference.namespace
                    )
                )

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

    def _check(self, build: Build) -> Iterator[Diagnostic]:
        """Report the settings that an Agent would lose, its invalid fields and its broken references."""
        agent = build.document
        found = check_agent(agent, build.unit.config.target)
        yield from found
        if any(problem.is_error for problem in found):
            return
        for reference in (
            ReferenceField(("metadata", "name"), "Agent", agent.ref.name or ""),
            *_list_references(agent),
        ):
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
            elif definitions and (
                problem := self._check_target(*definitions[0], is_self=reference.field[0] != "spec")
            ):
                yield blocked(
                    agent,
                    reference.field,
                    f"it uses {reference.kind} `{reference.name}`, {problem[0]}",
                    problem[1],
                )

    def _check_target(self, source: SourceObject, used: Document, *, is_self: bool) -> tuple[str, str] | None:
        """Return a problem and a hint if the Agent `source` cannot refer to `used` in 1.0, or else None."""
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

    def _find(self, build: Build, reference: ReferenceField) -> Document | None:
        if reference.kind == "Service":
            # kmcp creates a Service with the name of each MCPServer.
            service = self._catalog.find_service(
                build, reference.name, reference.namespace or build.document.ref.namespace
            )
            return service or self._find(build, replace(reference, kind="MCPServer"))
        return next(
            (
                found
                for _, found in self._catalog.find(build, reference.kind, reference.name, reference.namespace)
            ),
            None,
        )

    def _convert_agent(self, source: SourceObject) -> Converted:
        converter = AgentConverter("AgentTemplate" if source in self._children else "Agent")
        result, name = Converted(converter), source.ref.name or ""
        needs: defaultdict[tuple[str, str, str], dict[Build, Any]] = defaultdict(dict)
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

        def for_build(build: Build) -> AgentConverter:
            return replace(
                converter,
                names={key: build.rename(value) for key, value in converter.names.items()},
                templated=get_field(build.document.value, *DECLARATIVE, "promptTemplate") is not None,
                skills=list(self._pinners[build.unit.project.directory].skills(build.document)),
            )

        specs = {
            build: harness_spec(
                build.document,
                build.unit.config,
                self._pinners[build.unit.project.directory],
                for_build(build).model_name,
            )
            for build in source.builds
        }
        is_plain = any(spec.get("kagent") == {} and "env" not in spec for spec in specs.values())
        names = ["kagent"] if is_plain else [f"{name}-runtime"]
        converter.names["Harness", ""] = self._generate(source, result, "Harness", names, specs)
        for build in source.builds:
            result.expected += [
                Expectation(build, name, value) for value in for_build(build).convert(build.document.value)
            ]
        base = _least_patched(source, source.builds)
        result.converter = replace(
            for_build(base), names=converter.names, children=base.unit.escape(converter.children)
        )
        return result

    def _read_tools(self, build: Build, converter: AgentConverter) -> None:
        """Tell `converter` which other Agents the Agent calls as tools, since they become sub-agents."""
        for tool in get_list(build.document.value, *DECLARATIVE, "tools"):
            name, namespace = get_field(tool, "agent", "name"), get_field(tool, "agent", "namespace")
            if namespace and namespace != build.document.ref.namespace:
                converter.foreign_namespaces.add(namespace)
            for _, child in self._catalog.find(build, "AgentTemplate", name) or self._catalog.find(
                build, "Agent", name
            ):
                converter.children[name] = add_styles(get_field(child.value, "spec", "description"))

    def _list_needs(self, source: SourceObject, build: Build) -> Iterator[tuple[tuple[str, str, str], Any]]:
        """Yield the EgressPolicy, ModelConfigs and RemoteMCPServers that must be generated for an Agent.

        Each item is `((kind, replaces, preferred name), spec)`. `replaces` identifies the 0.x model or server
        that the new object stands in for; see `AgentConverter.names`.
        """
        agent = build.document
        if domains := get_list(agent.value, "spec", "sandbox", "network", "allowedDomains"):
            destinations = [
                {"origin": f"https://{domain}"} for domain in dict.fromkeys(map(str.lower, domains))
            ]
            yield ("EgressPolicy", "", source.ref.name or ""), {"destinations": destinations}
        for reference in _list_references(agent):
            used = self._find(build, reference)
            if used is None or reference.kind in ("Agent", "ConfigMap"):
                continue
            tool = get_field(agent.value, *reference.field[:4])
            headers = get_list(tool, "headersFrom")
            host = f"{reference.name}.{reference.namespace or agent.ref.namespace}{SERVICE_SUFFIX}"
            if reference.kind in _DEPENDENCIES:
                owner = self._catalog.find(build, reference.kind, reference.name, reference.namespace)[0][0]
                is_new = owner in self.converted or used.ref.group == NEW_GROUP
                if is_new and not headers and used.ref.namespace == agent.ref.namespace:
                    continue
                spec = self._copy_spec(source, build, reference, used)
            elif (spec := service_server_spec(used, host)) is None:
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
        self, source: SourceObject, build: Build, reference: ReferenceField, used: Document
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
        self, source: SourceObject, result: Converted, kind: str, names: list[str], specs: Mapping[Build, Any]
    ) -> str:
        """Generate an object for the Agent `source`, add it to `result`, and return the object's name.

        `specs` has the spec that the object needs in each build of the Agent. The object gets the first free
        name in `names`, or else a numbered one. An object generated for an earlier Agent is reused if it has
        the same specs and is deployed everywhere that this Agent is.
        """
        wanted: dict[object, Any] = {build.place: spec for build, spec in specs.items()}
        copies = self._list_places(source) - {build.place for build in source.builds}
        for name, provided in self._shared[kind].items():
            if copies <= provided.keys() and all(
                provided.get(place) == spec for place, spec in wanted.items()
            ):
                return name
        numbered = (f"{names[-1]}-{number}" for number in itertools.count(2))
        name = next(
            candidate
            for candidate in itertools.chain(names, numbered)
            if self._claim(source, kind, candidate)
        )
        self._shared[kind].setdefault(name, {}).update(wanted)

        def manifest(name: str, namespace: str | None, spec: Any) -> dict[str, Any]:
            metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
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
        if any(self._catalog.find(build, kind, build.rename(name)) for build in source.builds):
            return False
        self._owners.update(dict.fromkeys(keys, source))
        return True


def _least_patched(source: SourceObject, builds: Collection[Build]) -> Build:
    """Return the build in which overlays change the object least. That version is written to the base."""
    written = set(walk_fields(source.written.value))
    return min(builds, key=lambda build: len(written.symmetric_difference(walk_fields(build.document.value))))


def _list_references(agent: Document) -> Iterator[ReferenceField]:
    """Yield an Agent's references to other objects, except for calls to agents in other namespaces."""
    local = (None, agent.ref.namespace)
    return (
        reference
        for reference in list_references(agent)
        if "agent" not in reference.field or reference.namespace in local
    )
