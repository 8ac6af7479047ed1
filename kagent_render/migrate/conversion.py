"""Decide how `migrate` converts each kagent 0.x object to kagent 1.0's API.

One manifest can be deployed several times. For example, an Agent in a kustomize base may be patched
differently by a staging and a production overlay. The object as it is written in its file is a
`SourceObject`, and each deployed version of it is a `DeployedObject`. We edit the file once, and the result
has to be right in every build.

So this module edits nothing. For each object it returns a converter for the manifest, the new objects that
1.0 needs beside it (such as a Harness), and an `Expectation` for each object that each build must produce
afterwards. `verification.py` makes the edits, builds again, and compares the result with the expectations.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef
from kagent_render.common.formats.document import Document
from kagent_render.common.values import value_class
from kagent_render.compiler.model.origins import SERVICE_SUFFIX
from kagent_render.manifests.external import is_external
from kagent_render.manifests.objects import get_field, get_list, walk_fields
from kagent_render.manifests.v0 import (
    DECLARATIVE,
    NEW_GROUP,
    OLD_GROUP,
    ReferenceField,
    merge_headers,
    service_server_spec,
)
from kagent_render.migrate.fields import (
    ALLOWED_DOMAINS,
    DEPENDENCY_KINDS,
    NEW_VERSION,
    AgentConverter,
    Converter,
    create_dependency_converter,
    server_key,
)
from kagent_render.migrate.generated import GeneratedNames, build_harness_spec
from kagent_render.migrate.losses import check_agent, check_dependency, check_sub_agent
from kagent_render.migrate.objects import Catalog, DeployedObject, SourceObject
from kagent_render.migrate.pinning import Pinner
from kagent_render.migrate.problems import BlockedError, Problem, list_errors, report_loss
from kagent_render.migrate.references import check_references, find_target, list_kept_references, list_used
from kagent_render.sources.files.rewrite import add_styles


@value_class
class Expectation:
    """A 1.0 object that must be deployed after the migration.

    Attributes:
        source: The 0.x object that the new object replaces or was generated for.
        build: The build of `source` that this expectation is about.
        name: The name that is written in the file, before an overlay adds a prefix or suffix.
        value: The manifest as it must be deployed.
    """

    source: SourceObject
    build: DeployedObject
    name: str
    value: Mapping[str, Any]

    @property
    def ref(self) -> ObjectRef:
        """The API version, kind, namespace and name with which the object must be deployed."""
        name = get_field(self.value, "metadata", "name")
        return ObjectRef(
            NEW_VERSION,
            self.value["kind"],
            self.build.document.ref.namespace,
            name if isinstance(name, str) else None,
        )


@dataclass
class ConvertedObject:
    """The conversion of one 0.x object.

    Attributes:
        converter: Rewrites the object's manifest and the patches that apply to it.
        generated: New objects, such as a Harness, to write after the object in the same file.
    """

    converter: Converter
    generated: list[dict[str, Any]] = field(default_factory=list)


class _Need(NamedTuple):
    """An object that must be generated for an Agent. `AgentConverter.names` explains `replaces`."""

    kind: str
    replaces: str
    preferred_name: str


class Conversion:
    """Converts all the 0.x objects in a `Catalog`, except those in `skipped`. The constructor does the work.

    A ModelConfig or RemoteMCPServer stays as it is while an unconverted agent uses it. Converted Agents then
    get a 1.0 copy of it.

    Attributes:
        converted: The objects to rewrite.
        expected: The objects that the edited files must deploy. It is valid only if there are no errors.
        problems: The errors and `MigrationLossy` warnings of all builds.
    """

    def __init__(
        self, catalog: Catalog, skipped: Collection[SourceObject], pinners: Mapping[Path, Pinner]
    ) -> None:
        self.converted: dict[SourceObject, ConvertedObject] = {}
        self.expected: list[Expectation] = []
        self.problems: list[Problem] = []
        self._catalog = catalog
        self._pinners = pinners
        self._names = GeneratedNames(catalog)
        # An Agent that another Agent calls gets a separate AgentTemplate. This applies even if the caller is
        # skipped, so that the template exists when the caller is migrated later.
        self._sub_agents = set(list_used(catalog, catalog.list_old("Agent")))
        agents = dict.fromkeys(agent for agent in catalog.list_old("Agent") if agent not in skipped)
        # Models and servers come first, because an Agent needs a copy of each one that stays on 0.x.
        self._convert_dependencies(agents, skipped)
        self._convert_agents(agents)

    def _convert_dependencies(
        self, agents: Collection[SourceObject], skipped: Collection[SourceObject]
    ) -> None:
        """Convert the models and servers that no 0.x object will use once `agents` are converted."""
        staying = [
            source
            for source in self._catalog.objects
            if source.ref.group == OLD_GROUP and source not in agents
        ]
        still_used = {used for used in list_used(self._catalog, staying) if not is_external(used.written)}
        for source in self._catalog.list_old(*DEPENDENCY_KINDS):
            if source not in skipped and source not in still_used:
                self.converted[source] = self._convert_dependency(source)

    def _convert_agents(self, agents: Collection[SourceObject]) -> None:
        """Convert those of `agents` that have no errors, and record the problems of all."""
        for source in sorted(agents, key=self._names.rank):
            problems = list(self._check_agent(source, agents))
            self.problems += problems
            if list_errors(problems):  # All builds share one manifest, so an error in any of them counts.
                continue
            try:
                self.converted[source] = self._convert_agent(source)
            except BlockedError as error:
                self._report(source, source.builds[0], error.diagnostic)

    def _report(self, source: SourceObject, build: DeployedObject, *diagnostics: Diagnostic) -> None:
        self.problems += [Problem(build.project, diagnostic, source) for diagnostic in diagnostics]

    def _convert_dependency(self, source: SourceObject) -> ConvertedObject:
        """Convert a ModelConfig or RemoteMCPServer."""
        for_file = create_dependency_converter(source.written, self._catalog.namespaces)
        for build in source.builds:
            self._report(source, build, *check_dependency(build.document))
            for_build = create_dependency_converter(build.document, self._catalog.namespaces)
            # The file's converter also rewrites patches, so it needs the URLs that only an overlay sets.
            for_file.urls = for_build.urls | for_file.urls
            self.expected.append(
                Expectation(
                    source, build, source.ref.name or "", for_build.convert_patch(build.document.value)
                )
            )
        return ConvertedObject(for_file)

    def _check_agent(self, source: SourceObject, migrating: Collection[SourceObject]) -> Iterator[Problem]:
        """Report the settings that an Agent would lose, its invalid fields and its broken references."""
        for build in source.builds:
            diagnostics = check_agent(build.document, build.group.config.target)
            if not any(diagnostic.is_error for diagnostic in diagnostics):
                diagnostics += check_references(self._catalog, build, migrating)
            yield from (Problem(build.project, diagnostic, source) for diagnostic in diagnostics)

    def _convert_agent(self, source: SourceObject) -> ConvertedObject:
        """Convert an Agent, and generate the objects that it needs in 1.0.

        Raises:
            BlockedError: One of those objects cannot be generated.
        """
        converter = AgentConverter("AgentTemplate" if source in self._sub_agents else "Agent")
        result = ConvertedObject(converter)
        name = source.ref.name or ""

        # Generate the EgressPolicy, models and servers. Each is written once, but its spec may vary by build.
        needs: defaultdict[_Need, dict[DeployedObject, Any]] = defaultdict(dict)
        for build in source.builds:
            self._record_sub_agents(build, converter)
            if source in self._sub_agents:
                self._report(source, build, *check_sub_agent(build.document))
            for need, spec in self._list_needs(source, build):
                needs[need][build] = spec
        for (kind, replaces, preferred), specs in needs.items():
            converter.names[kind, replaces] = self._generate(
                source, result, kind, [preferred, f"{preferred}-{name}"], specs
            )

        def for_build(build: DeployedObject) -> AgentConverter:
            """Return the converter for one build, with the deployed names of the generated objects."""
            return replace(
                converter,
                names={key: build.rename(value) for key, value in converter.names.items()},
                templated=get_field(build.document.value, *DECLARATIVE, "promptTemplate") is not None,
                skills=list(self._pinners[build.project.directory].pin_skills(build.document)),
            )

        # In 0.x an Agent has its own runtime settings. In 1.0 they move to a Harness.
        harness_specs = {}
        for build in source.builds:
            pinner = self._pinners[build.project.directory]
            model_name = for_build(build).model_name
            harness_specs[build] = build_harness_spec(build.document, build.group.config, pinner, model_name)
        # A Harness with nothing but the defaults suits many Agents, so it is not named after this one.
        is_plain = any(spec.get("kagent") == {} and "env" not in spec for spec in harness_specs.values())
        names = ["kagent"] if is_plain else [f"{name}-runtime"]
        converter.names["Harness", ""] = self._generate(source, result, "Harness", names, harness_specs)

        for build in source.builds:
            self.expected += [
                Expectation(source, build, name, value)
                for value in for_build(build).convert(build.document.value)
            ]
        # The file gets the names without a prefix or suffix, because kustomize adds those when it builds.
        base = _find_least_patched(source, source.builds)
        result.converter = replace(
            for_build(base), names=converter.names, children=base.group.escape(converter.children)
        )
        return result

    def _record_sub_agents(self, build: DeployedObject, converter: AgentConverter) -> None:
        """Tell `converter` which other Agents the Agent calls as tools, since they become sub-agents."""
        for tool in get_list(build.document.value, *DECLARATIVE, "tools"):
            name, namespace = get_field(tool, "agent", "name"), get_field(tool, "agent", "namespace")
            if namespace and namespace != build.document.ref.namespace:
                converter.foreign_namespaces.add(namespace)
            # An Agent that was migrated earlier already has its AgentTemplate.
            templates = self._catalog.find(build, "AgentTemplate", name)
            for _, child in templates or self._catalog.find(build, "Agent", name):
                converter.children[name] = add_styles(get_field(child.value, "spec", "description"))

    def _list_needs(self, source: SourceObject, build: DeployedObject) -> Iterator[tuple[_Need, Any]]:
        """Yield each EgressPolicy, ModelConfig and RemoteMCPServer that an Agent needs, with its spec."""
        agent = build.document
        if domains := get_list(agent.value, *ALLOWED_DOMAINS):
            destinations = [
                {"origin": f"https://{domain}"} for domain in dict.fromkeys(map(str.lower, domains))
            ]
            yield _Need("EgressPolicy", "", source.ref.name or ""), {"destinations": destinations}
        for reference in list_kept_references(agent):
            used = find_target(self._catalog, build, reference)
            if used is None or reference.kind in ("Agent", "ConfigMap"):
                continue
            # For an MCP server, the first four steps of the field are `spec.declarative.tools[N]`.
            tool = get_field(agent.value, *reference.field[:4])
            headers = get_list(tool, "headersFrom")
            host = f"{reference.name}.{reference.namespace or agent.ref.namespace}{SERVICE_SUFFIX}"
            if reference.kind in DEPENDENCY_KINDS:
                definitions = self._catalog.find(build, reference.kind, reference.name, reference.namespace)
                is_new = definitions[0].source in self.converted or used.ref.group == NEW_GROUP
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
                        agent, reference.field, f"Service `{reference.name}` has no MCP port", hint
                    )
            if headers:
                spec["headersFrom"] = merge_headers(spec, tool)
            if reference.kind == "ModelConfig":
                yield _Need(reference.kind, reference.name, f"{reference.name}-v1"), spec
            else:
                yield _Need("RemoteMCPServer", server_key(tool), reference.name), spec

    def _copy_spec(
        self, source: SourceObject, build: DeployedObject, reference: ReferenceField, used: Document
    ) -> Any:
        """Return the spec for an Agent's own copy of a model or server, and record any dropped settings."""
        spec = create_dependency_converter(used, self._catalog.namespaces).convert_patch(used.value)["spec"]
        spec.pop("allowedNamespaces", None)
        self._report(source, build, *check_dependency(used))
        if used.ref.namespace != build.document.ref.namespace:
            message = (
                f"widens access: `{used.ref.namespace}/{used.ref.name}` is copied to the Agent's namespace, "
                "and `allowedNamespaces` does not restrict who uses the copy"
            )
            hint = "copy the MCP server's Secrets and ConfigMaps into the Agent's namespace"
            self._report(source, build, report_loss(build.document, reference.field, message, hint))
        return spec

    def _generate(
        self,
        source: SourceObject,
        result: ConvertedObject,
        kind: str,
        names: list[str],
        specs: Mapping[DeployedObject, Any],
    ) -> str:
        """Generate an object for the Agent `source`, add it to `result`, and return the object's name.

        `specs` has the spec that the object needs in each build of the Agent. The object gets the first free
        name in `names`, or else a numbered one. An object generated for an earlier Agent is reused if it has
        the same specs and is deployed everywhere that this Agent is.
        """
        if reusable := self._names.find_reusable(source, kind, specs):
            return reusable
        name = self._names.reserve(source, kind, names, specs)
        base = _find_least_patched(source, specs)
        result.generated.append(
            _build_manifest(kind, source.ref.namespace, name, base.group.escape(specs[base]))
        )
        for build, spec in specs.items():
            deployed = _build_manifest(kind, build.document.ref.namespace, build.rename(name), spec)
            self.expected.append(Expectation(source, build, name, deployed))
        return name


def _build_manifest(kind: str, namespace: str | None, name: str, spec: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": NEW_VERSION, "kind": kind, "metadata": metadata, "spec": spec}


def _find_least_patched(source: SourceObject, builds: Collection[DeployedObject]) -> DeployedObject:
    """Return the build in which overlays change the object least. That version is written to the base."""
    written = set(walk_fields(source.written.value))
    return min(builds, key=lambda build: len(written.symmetric_difference(walk_fields(build.document.value))))
