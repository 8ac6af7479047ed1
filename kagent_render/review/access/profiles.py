"""Collect what an agent can do through its tools, its sub-agents, and its own Pod and shell."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from functools import cache, cached_property
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.model import FieldPath, PairRef
from kagent_render.common.diagnostics.redaction import redact_url
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.compiler.bundle import McpTool
from kagent_render.compiler.output.layout import Owner
from kagent_render.compiler.prepare import Preparation
from kagent_render.compiler.targets.boundary import CompiledBoundary
from kagent_render.compiler.v0.agents import compile_v0_agents
from kagent_render.compiler.v0.model import Member, Use, V0Agent
from kagent_render.manifests import v0
from kagent_render.manifests.external import is_stand_in
from kagent_render.manifests.hub import SecretKeyRef, Variant
from kagent_render.manifests.objects import get_field, get_list, walk_fields
from kagent_render.manifests.toolpins import Ability, read_pins
from kagent_render.pipeline.roots import Root
from kagent_render.review import topics
from kagent_render.review.access.catalog import KAGENT_TOOLS
from kagent_render.review.access.powers import Account, Cluster, Power, Step, named_extent
from kagent_render.review.access.rbac import ANY, EVERYTHING, Grant, Rbac
from kagent_render.review.access.servers import CHART_SERVER, Server, normalize_address
from kagent_render.review.facts import tool_approvals
from kagent_render.review.topics import image_repository
from kagent_render.review.v0 import list_approvals, read_model
from kagent_render.sources.built import with_default_namespace
from kagent_render.sources.routes import Routes

PROMPT: Final = "its prompt"
CONTAINER: Final = "its container"
COMMANDS: Final = "the requests of its commands"
UNENCRYPTED: Final = " over plain HTTP"
"""Added to a host to make a second place where a Secret goes: the network on the way there."""
_CONVERSATIONS: Final = "its conversations"
"""What a model without an API key gets. They hold whatever the agent's tools have read."""
_SHELL_FIX: Final = "run the agent on kagent-runtime, which has no shell"


@dataclass(frozen=True, slots=True)
class Tool:
    """Something that gives an agent abilities: an MCP tool, a shell, or an image.

    Attributes:
        member: The path of the sub-agent that has it. Empty for the agent itself.
        origin: Where the manifests give it to that agent.
        headers: What is sent with each call, as (name, value). A value may be a credential.
        fix: How to take it away, if requiring approval is not the way.
    """

    name: str
    member: str
    origin: Step
    powers: Sequence[Power] = ()
    needs_approval: bool = False
    server: Server | None = None
    headers: frozenset[tuple[str, str | SecretKeyRef]] = frozenset()
    fix: str = ""


class Finding(NamedTuple):
    """One way in which an agent has an ability."""

    tool: Tool
    power: Power


@dataclass(slots=True)
class Profile:
    """What one agent can do.

    Attributes:
        accounts: The accounts of each server, by its address, and of each agent's own Pod, by its path.
        opaque: The keys of `accounts` that code of unknown effect can use without approval.
        secrets: Each Secret key with a place where it goes: a host, `PROMPT`, `CONTAINER` or `COMMANDS`.
        images: The repositories of the images and unread skills that run in the agent's own Pods.
    """

    tools: list[Tool] = field(default_factory=list)
    accounts: dict[str, list[Account]] = field(default_factory=dict)
    opaque: set[str] = field(default_factory=set)
    secrets: set[tuple[str, str]] = field(default_factory=set)
    images: set[str] = field(default_factory=set)

    @property
    def findings(self) -> list[Finding]:
        """Every ability of every tool."""
        return [Finding(tool, power) for tool in self.tools for power in tool.powers]

    @property
    def grants(self) -> list[Grant]:
        """The grants of its accounts, and of those that it can take over."""
        grants = [power.grant for _, power in self.findings if power.grant]
        for accounts in self.accounts.values():
            grants += (grant for account in accounts for grant in account.grants)
        return list(dict.fromkeys(grants))

    @property
    def dead_ends(self) -> list[str]:
        """The Services at which the routes to its servers end early."""
        return sorted({name for tool in self.tools if tool.server for name in tool.server.dead_ends})

    def add_unknown(self, member: str, reason: Step, fix: str) -> None:
        """Record a part of the agent whose effect cannot be established."""
        power = Power(Ability.UNKNOWN, extent=named_extent(reason.text))
        self.tools.append(Tool("", member, reason, [power], fix=fix))

    def add_tools(self, binding: Tool, names: Sequence[str], approvals: Mapping[str | None, str]) -> None:
        """Record the tools in `names`, or all tools if it is empty. `binding` has their common fields."""
        server = binding.server
        assert server is not None
        self.add_accounts(server.address, server.accounts)
        for name in names or server.list_tools():
            needs_approval = approvals.get(name, approvals.get(None)) == topics.APPROVAL_REQUIRED
            self.tools.append(
                replace(binding, name=name, powers=server.list_powers(name), needs_approval=needs_approval)
            )
            if not needs_approval and not server.is_cataloged(name):
                self.opaque.add(server.address)

    def add_accounts(self, holder: str, accounts: Iterable[Account]) -> None:
        """Record the accounts of a server or Pod."""
        self.accounts[holder] = list(dict.fromkeys([*self.accounts.get(holder, ()), *accounts]))


class Deployment:
    """The indexes over the objects that one version of a repository deploys."""

    def __init__(self, objects: Sequence[Document]) -> None:
        self.routes = Routes(objects)
        self.rbac = Rbac(objects)
        self._objects = objects

    @cached_property
    def v0_agents(self) -> list[V0Agent]:
        """All kagent 0.x agents. A project's agents can call those of a chart or of another project."""
        return compile_v0_agents(self._objects)


class Profiler:
    """Builds the profiles of a project's agents. `other` is the version that it is compared with, if any."""

    def __init__(
        self, root: Root, preparation: Preparation, deployment: Deployment, other: Deployment | None = None
    ) -> None:
        self.outcomes = {outcome.pair: outcome for outcome in preparation.outcomes}
        self.routes = deployment.routes
        self.profile = cache(self._build_profile)
        self.pins = read_pins(root.files).by_server
        self._root = root.checkout.root
        self._deployment = deployment
        self._foreign: set[Document] = set()
        self._cluster = Cluster(deployment.rbac, (other or deployment).rbac)
        self._members = {agent.document: agent.members[0] for agent in preparation.v0_agents}
        self._find_server = cache(self._build_server)
        # This is the chart's `controller.agentDeployment.serviceAccountName`.
        settings = (
            get_field(found.value, "data", "DEFAULT_SERVICE_ACCOUNT_NAME")
            for found in self.routes.find("", "ConfigMap")
        )
        self._default_accounts = sorted({str(name) for name in settings if name})

    def list_pinned_servers(self) -> Iterator[Server]:
        """Yield the deployed servers that have a pin, whether or not an agent uses them."""
        for namespace, name in self.pins:
            for kind in ("RemoteMCPServer", "MCPServer", "Service"):
                if self.routes.find(namespace, kind, name):
                    yield self._find_server(kind, namespace, name, (), sends_token=False)
                    break

    def _step(self, text: str, document: Document | None = None, at: FieldPath = ()) -> Step:
        return Step(text, document, at, "" if document in self._foreign else self._root)

    def _build_profile(self, owner: Owner) -> Profile:
        profile = Profile()
        if not isinstance(owner, PairRef):
            profile.add_unknown("", Step("the kube-agents operator decides its tools and roles"), "")
            return profile
        outcome = self.outcomes.get(owner)
        if outcome is None or outcome.compiled is None:
            profile.add_unknown(
                "", Step("the agent does not compile"), "correct the errors that `check` reports"
            )
        if isinstance(outcome, V0Agent):
            self._add_v0_agent(profile, outcome.members[0], (), set())
        elif outcome and (compiled := outcome.compiled or outcome.attempted):
            for boundary, _ in compiled.boundaries:
                self._add_sandbox(profile, boundary)
        return profile

    def _build_server(
        self, kind: str, namespace: str, name: str, definitions: tuple[Document, ...], sends_token: bool
    ) -> Server:
        # A chart or another project may deploy the server.
        documents = [document for document in definitions if not is_stand_in(document)]
        documents = documents or self.routes.find(namespace, kind, name)
        url = f"http://{KAGENT_TOOLS if name == CHART_SERVER else name}.{namespace}.svc/mcp"
        urls = [_read_url(document) or url for document in documents] or [url]
        address = " ".join(sorted({normalize_address(found, namespace) for found in urls}))
        server = Server(name, address, self.pins.get((namespace, name)), self._cluster)
        server.urls = urls
        for document in documents:
            located = with_default_namespace(document, namespace)
            server.add_route(self.routes.trace_server(located), self.routes, sends_token=sends_token)
        if not documents and name in (CHART_SERVER, KAGENT_TOOLS):
            server.add_route(self.routes.trace(url, namespace), self.routes, sends_token=sends_token)
        elif not documents:
            server.gaps.append(Step(f"{kind} {namespace}/{name} is not in the repository"))
        return server

    # kagent 1.0 and Substrate

    def _add_sandbox(self, profile: Profile, boundary: CompiledBoundary) -> None:
        bundle, first = boundary.bundle, len(profile.tools)
        for agent in bundle.agent.members():
            if is_stand_in(agent.template.document):
                reason = self._step(f"AgentTemplate {agent.template.name} is not in the repository")
                profile.add_unknown(agent.path, reason, "save a copy of it in .kagent/external/")
            approvals = tool_approvals(agent, bundle)
            for tool in agent.tools:
                if isinstance(tool, McpTool):
                    self._add_binding(profile, agent.path, tool, approvals)
        urls = {url for added in profile.tools[first:] if added.server for url in added.server.urls}
        urls.update(provider.endpoint for provider in bundle.providers if provider.endpoint)
        places = _list_places(urls, bundle.namespace)
        origins = places | _list_places(bundle.egress, bundle.namespace)
        logins = set()
        for secret, host in _list_sandbox_secrets(boundary):
            profile.secrets.add((secret, host))
            if host + UNENCRYPTED in origins:
                profile.secrets.add((secret, host + UNENCRYPTED))
            # With an EgressPolicy's login, a shell or an unknown program can do all that the host allows.
            if host not in places:
                logins.add((secret, COMMANDS))
        profile.images.update(filter(None, [image_repository(bundle.image)]))
        # kagent-runtime has no shell, so the agent can only call its tools.
        if bundle.on_kagent_runtime:
            return
        harness = bundle.harness
        document = None if is_stand_in(harness.document) else harness.document
        if harness.variant is Variant.BYO or document is None:
            reason = self._step(
                f"the program in {image_repository(bundle.image) or 'its Harness'} is unknown", document
            )
            profile.add_unknown(bundle.path, reason, "")
            profile.secrets |= logins
        # Outside kagent 1.0, its ADK runtime adds a shell only for skills.
        has_skills = any(agent.skills for agent in bundle.agent.members())
        if boundary.adapter.builtin_tools or has_skills or harness.variant in (Variant.CLAUDE, Variant.CODEX):
            origin = self._step(f"the shell of Harness {harness.name}", document, ("spec",))
            shell = Tool("bash", bundle.path, origin, fix=_SHELL_FIX)
            hosts = [host.rpartition(":")[0] for host in bundle.egress]
            servers = [tool.server for tool in profile.tools[first:] if tool.server]
            self._add_shell(profile, shell, hosts, servers, bundle.namespace)
            profile.secrets |= logins

    def _add_binding(
        self, profile: Profile, path: str, tool: McpTool, approvals: Mapping[tuple[str, str | None], str]
    ) -> None:
        manifest, headers = tool.server.server, frozenset(tool.server.headers)
        sends_token = manifest.token_passthrough or any(
            name.lower() == "authorization" for name, _ in headers
        )
        server = self._find_server(manifest.ref.kind, *manifest.identity, (manifest.document,), sends_token)
        label = f"{manifest.ref.kind} {manifest.name}"
        own = {name: approval for (owner, name), approval in approvals.items() if owner == label}
        origin = self._step(manifest.name, tool.provenance.document, tool.provenance.field)
        names = () if None in own else tool.tools or list(filter(None, own))
        profile.add_tools(Tool("", path, origin, server=server, headers=headers), names, own)

    def _add_shell(
        self, profile: Profile, shell: Tool, hosts: Sequence[str], bound: Sequence[Server], namespace: str
    ) -> None:
        """Record a shell that can connect to `hosts` and to the `bound` servers."""
        powers = [Power(Ability.RUN_CODE, extent=named_extent("shell"), qualifier="in its own container")]
        servers = {server.address.partition("/")[0]: server for server in bound}
        for host in hosts:
            # A wildcard lets the model choose the host. A named one is the reviewer's choice.
            if ANY in host:
                powers.append(
                    Power(Ability.SEND_DATA, extent=named_extent("hosts", host), via=(self._step(host),))
                )
            # A tool server needs no login, so an allowed host is as good as a binding.
            server = Server(host, normalize_address(host, namespace), None, self._cluster)
            server.add_route(self.routes.trace(host, namespace), self.routes, sends_token=False)
            if server.programs:
                servers.setdefault(server.address.partition("/")[0], server)
        profile.tools.append(replace(shell, powers=[*powers, *shell.powers]))
        # Tool lists and approvals are enforced by the runtime, so a command that calls the server skips them.
        for server in dict.fromkeys([*bound, *servers.values()]):
            origin = shell.origin._replace(text=f"{server.name}, through {shell.origin.text}")
            profile.add_tools(replace(shell, origin=origin, server=server), (), {})

    # kagent 0.x

    def _add_v0_agent(
        self, profile: Profile, member: Member, callers: tuple[Document, ...], seen: set[Document]
    ) -> None:
        document = member.document
        if document is None or document in seen:
            return
        seen.add(document)
        servers = [self._add_v0_binding(profile, member, use) for use in member.uses if use.is_server]
        self._add_pod(profile, member, document, servers)
        profile.secrets.update(_list_v0_secrets(member))
        for index, entry in enumerate(get_list(document.value, *v0.DECLARATIVE, "tools")):
            if not (get_field(entry, "mcpServer", "name") or get_field(entry, "agent", "name")):
                reason = self._step("a tool of an unknown type", document, (*v0.DECLARATIVE, "tools", index))
                profile.add_unknown(member.path, reason, "remove the tool")
        for use in member.uses:
            if not use.tool or use.is_server:
                continue
            path = f"{member.path}/{use.name}".lstrip("/")
            called = [self._members[found] for found in use.definitions if found in self._members]
            called = called or self._find_foreign_agents(use)
            if not called or not all(child.document for child in called):
                reason = self._step(f"{use.label} is invalid or not in the repository", document, use.field)
                profile.add_unknown(path, reason, "correct it, or save a copy of it in .kagent/external/")
            for child in called:
                # We do not know how kagent runs agents that call each other.
                if child.document in (*callers, document):
                    reason = self._step(f"{use.label} is part of a cycle", document, use.field)
                    profile.add_unknown(path, reason, "remove one of the calls")
                self._add_v0_agent(profile, replace(child, path=path), (*callers, document), seen)

    def _find_foreign_agents(self, use: Use) -> list[Member]:
        members = []
        for agent in self._deployment.v0_agents:
            ref = agent.document.ref
            if (ref.kind, f"{ref.namespace}/{ref.name}") == (use.kind, _qualify(use)):
                self._foreign.add(agent.document)
                members.append(agent.members[0])
        return members

    def _add_v0_binding(self, profile: Profile, member: Member, use: Use) -> Server:
        namespace, _, name = _qualify(use).partition("/")
        headers: dict[str, str | SecretKeyRef] = {}
        for header in v0.merge_headers(use.definitions and use.definitions[0].value.get("spec"), use.tool):
            source = as_mapping(get_field(header, "valueFrom"))
            secret = SecretKeyRef(str(source.get("name")), str(source.get("key")))
            headers[str(get_field(header, "name"))] = (
                secret if source.get("type") == "Secret" else repr(header)
            )
        sent = [*headers, *get_list(use.tool, "mcpServer", "allowedHeaders")]
        sends_token = any(str(header).lower() == "authorization" for header in sent)
        server = self._find_server(use.kind, namespace, name, use.definitions, sends_token)
        for value in headers.values():
            if isinstance(value, SecretKeyRef):
                secret_name = _name_secret(use.referrer.ref.namespace, value.name, value.key)
                profile.secrets.update((secret_name, place) for place in _list_places(server.urls, namespace))
        approvals = {
            tool: value for (label, tool), value in list_approvals(member).items() if label == use.label
        }
        origin = self._step(name, use.referrer, (*use.field[:-1], "toolNames"))
        binding = Tool("", member.path, origin, server=server, headers=frozenset(headers.items()))
        profile.add_tools(binding, get_list(use.tool, "mcpServer", "toolNames"), approvals)
        return server

    def _add_pod(self, profile: Profile, member: Member, agent: Document, servers: Sequence[Server]) -> None:
        path, namespace, at = member.path, agent.ref.namespace or "", v0.deployment_field(agent)
        pod = as_mapping(member.get(*at))
        # Unless it is given another account, kagent creates one with the agent's name.
        named = pod.get("serviceAccountName")
        names = [str(named)] if named else [agent.ref.name or "", *self._default_accounts]
        accounts = []
        for name in names:
            is_generated = name == agent.ref.name
            # Roles are bound to a name, so an agent named like an account of the chart gets its roles.
            is_taken = is_generated and name.endswith(("kagent-controller", KAGENT_TOOLS))
            assumption = "kagent's chart binds roles to an account of this name" if is_taken else ""
            accounts.append(
                self._cluster.find_account(
                    (namespace, name), is_generated=is_generated, assumption=assumption
                )
            )
        profile.add_accounts(path, accounts)

        images = {
            where: image_repository(image) for where, image in walk_fields(pod, at) if where[-1] == "image"
        }
        profile.images.update(images.values(), _list_skill_repositories(agent))
        if agent.ref.kind not in ("Agent", "SandboxAgent") or member.get("spec", "type") == "BYO":
            images = images or {("kind",): f"this {agent.ref.kind}"}
        for where, image in images.items():
            profile.add_unknown(path, self._step(f"the program in {image} is unknown", agent, where), "")
            profile.opaque.add(path)

        cause = None
        if any(v0.list_skills(agent)):
            cause = self._step("the shell for skills", agent, ("spec", "skills"))
        elif member.get(*v0.DECLARATIVE, "executeCodeBlocks"):
            cause = self._step("executeCodeBlocks", agent, (*v0.DECLARATIVE, "executeCodeBlocks"))
        privileged = self._find_privileged(agent, path, cause)
        if not (cause or privileged):
            return
        powers = [power for account in accounts for power in self._cluster.list_powers(account, EVERYTHING)]
        if privileged:
            profile.tools.append(
                privileged if cause else replace(privileged, powers=[*privileged.powers, *powers])
            )
        if cause:
            # kagent runs commands in a sandbox that can connect only to these hosts.
            hosts = get_list(agent.value, "spec", "sandbox", "network", "allowedDomains")
            reachable = [server for server in servers if _is_reachable(server, hosts)]
            shell = Tool("bash", path, cause, powers, fix=f"remove `{v0.format_pattern(cause.field)}`")
            self._add_shell(profile, shell, hosts, reachable, namespace)

    def _find_privileged(self, agent: Document, path: str, shell: Step | None) -> Tool | None:
        """Return what makes the container of a kagent 0.x agent privileged, which is root on its node."""
        at = (*v0.deployment_field(agent), "securityContext")
        context = as_mapping(get_field(agent.value, *at))
        power = Power(Ability.RUN_CODE, extent=named_extent("node"), qualifier="in a privileged container")
        if context.get("privileged"):
            return Tool(
                "", path, self._step("securityContext", agent, at), [power], fix="remove `privileged`"
            )
        # kagent's controller does this so that it can start the shell's sandbox.
        if shell and context.get("allowPrivilegeEscalation") is not False:
            fix = f"set `{v0.format_pattern(at)}.allowPrivilegeEscalation: false`"
            return Tool("bash", path, shell, [power], fix=fix)
        return None


def _is_reachable(server: Server, patterns: Iterable[str]) -> bool:
    host = server.address.partition("/")[0]
    spellings = (host, f"{host}.svc", f"{host}.svc.cluster.local")
    return any(fnmatchcase(spelling, pattern) for pattern in patterns for spelling in spellings)


def _read_url(server: Document) -> str:
    return next(
        (text for where, text in walk_fields(server.value.get("spec"), ("spec",)) if where[-1] == "url"), ""
    )


def _qualify(use: Use) -> str:
    return use.name if "/" in use.name else f"{use.referrer.ref.namespace}/{use.name}"


def _list_skill_repositories(agent: Document) -> Iterator[str]:
    for _, _, skill in v0.list_skills(agent):
        if isinstance(skill, str):
            yield image_repository(skill)
        else:
            yield redact_url(skill.get("url") or skill.get("uri") or "")


def _name_secret(namespace: str | None, name: str, key: object) -> str:
    return f"Secret {namespace}/{name}" + (f", key {key}," if key else "")


def _host(url: str, namespace: str | None) -> str:
    """Return a URL's host, with its port unless that is standard. Another port can be another program."""
    host = normalize_address(url, namespace or "").partition("/")[0]
    port = re.match(r"(?:\w+://)?[^/?#]*:(\d+)(?:[/?#]|$)", url)
    return f"{host}:{port[1]}" if port and port[1] not in ("80", "443") else host


def _list_places(urls: Iterable[str], namespace: str | None) -> set[str]:
    """Return the places that learn a Secret that is sent to the URLs."""
    places = set()
    for url in urls:
        places.add(_host(url, namespace))
        if url.lower().startswith("http://"):
            places.add(_host(url, namespace) + UNENCRYPTED)
    return places


def list_model_secrets(model: Document) -> Iterator[tuple[str, str]]:
    """Yield the API key of a kagent 0.x ModelConfig with the host that gets it, as in `Profile.secrets`."""
    spec, _, url = read_model(model)
    name, key = spec.get("apiKeySecret"), spec.get("apiKeySecretKey")
    for place in _list_places([url], model.ref.namespace) if url else [str(spec.get("provider"))]:
        yield _name_secret(model.ref.namespace, name, key) if name else _CONVERSATIONS, place


def _list_v0_secrets(member: Member) -> Iterator[tuple[str, str]]:
    """Yield where a kagent 0.x agent's Secrets go, apart from those in the headers for MCP servers."""
    for use in member.uses:
        for model in use.definitions if use.kind == "ModelConfig" else ():
            yield from list_model_secrets(model)
        # An API key was listed with its model above, and a CA's certificate is public.
        if use.kind != "Secret" or use.field[-1] in ("apiKeySecret", "caCertSecretRef"):
            continue
        secret = _name_secret(
            use.referrer.ref.namespace, use.name.rpartition("/")[2], use.keys and use.keys[0]
        )
        if v0.is_prompt_source(use.field):
            yield secret, PROMPT
        elif "gitAuthSecretRef" in use.field:
            for skill in member.get("spec", "skills", "gitRefs") or ():
                yield from ((secret, place) for place in _list_places([skill.get("url") or ""], None))
        elif "headersFrom" not in use.field:
            yield (
                secret,
                CONTAINER if use.referrer is member.document else f"MCP server {use.referrer.ref.name}",
            )
        elif called := get_field(use.referrer.value, *use.field[:4], "agent", "name"):
            yield secret, f"agent {called}"


def _list_sandbox_secrets(boundary: CompiledBoundary) -> Iterator[tuple[str, str]]:
    """Yield where a sandbox's Secrets and actor tokens go."""
    namespace, sent = boundary.bundle.namespace, set()
    for provider in boundary.bundle.providers:
        if provider.endpoint and not provider.model.spec.get("apiKeySecret"):
            yield _CONVERSATIONS, _host(provider.endpoint, namespace)
    for binding in boundary.bindings:
        secret = binding.secret
        if isinstance(secret, SecretKeyRef):
            name = _name_secret(namespace, secret.name, secret.key)
        else:
            # The host can replay the token to each of its audiences.
            name = f"its token for {', '.join(sorted(secret.audiences))}"
        sent.add(name)
        yield name, _host(binding.hostname, namespace)
    for variable in boundary.env:
        if isinstance(variable.value, SecretKeyRef):
            name = _name_secret(namespace, variable.value.name, variable.value.key)
            # Without an egress gateway, the runtime holds the value and can send it to any of its hosts.
            for host in () if name in sent else boundary.bundle.egress:
                yield name, _host(host, namespace)
