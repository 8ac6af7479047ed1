"""Follow an agent's references, and collect its tools, sub-agents, models, Pods and shell in a `Profile`.

`Profiler.list_profiles` is the entry point. It handles three families of agents, each in its own section
below: those that run in a sandbox on a Harness, those of kagent 0.x, which each have a Pod, and the
PlatformAgents of kube-agents. A sub-agent's tools count as its parent's, because the parent can ask it to use
them. The argument `member` is the path of that sub-agent, such as `billing/refunds`.

We read the manifests as they are deployed, and not the compiler's output. A cluster may run an agent that we
cannot compile, and a skill that cannot be downloaded must not hide the agent's tools. The exception is an
agent that kagent-apply runs, which has no abilities until it compiles.

A reference that leads to nothing in Git is not ignored, since the cluster may have that object. It usually
gives the agent the ability `unknown`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cache
from itertools import product
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath, PairRef
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests import v0
from kagent_render.manifests.objects import (
    get_field,
    get_list,
    image_repository,
    is_foreign_agent,
    list_dedicated,
    walk_fields,
)
from kagent_render.manifests.redaction.display import format_sentence
from kagent_render.manifests.toolpins import Ability
from kagent_review.access.catalog import KAGENT_TOOLS
from kagent_review.access.environments import Environment
from kagent_review.access.installation import read_installation
from kagent_review.access.pods import Pod, list_secrets, read_pod
from kagent_review.access.powers import Account, Accounts, Power, named_extent
from kagent_review.access.profiles import (
    SANDBOXED_SHELL,
    Connection,
    Placement,
    Profile,
    ProjectSettings,
    Tool,
    read_connection,
)
from kagent_review.access.rbac import EVERYTHING
from kagent_review.access.servers import CHART_SERVER, Headers, Login, Server
from kagent_review.access.steps import Step, freeze, step_at
from kagent_review.inventory.links.references import (
    ANY,
    is_installation,
    list_references,
    list_token_accounts,
)
from kagent_review.inventory.links.routes import matches_selector
from kagent_review.inventory.needs import DEFAULT_NAMESPACE

_CHART_SERVICES: Final = {CHART_SERVER: KAGENT_TOOLS, "kagent-api": "kagent-controller"}
"""The Services of the RemoteMCPServers in kagent's chart, where their names differ."""


class Profiler:
    """Reads the agents of one environment."""

    def __init__(self, environment: Environment) -> None:
        self.environment = environment
        self.installation = read_installation(environment)
        self.accounts = Accounts(environment)
        self._find_server = cache(self._build_server)
        self._read_pod = cache(read_pod)
        self._find_tokens = cache(self._list_tokens)

    def list_profiles(self, agent: Document, namespace: str, project: ProjectSettings) -> Iterator[Profile]:
        """Yield an agent's profile. An AgentTemplate has one for each Harness that it attaches to."""
        ref, stack = agent.ref, self.environment.stacks[self.environment.sources[agent]]
        harnesses = [str(get_field(agent.value, "spec", "harnessRef", "name") or "")]
        if (ref.group, ref.kind) == (v0.OLD_GROUP, "AgentTemplate"):
            harnesses = self._list_attached_harnesses(agent, namespace)
        for harness in harnesses:
            profile = Profile(self.environment, stack, project, agent, namespace, ref.name or "", harness)
            profile.services.append((namespace, profile.name))
            if ref.kind == "PlatformAgent":
                self._add_platform_agent(profile, agent)
            elif is_foreign_agent(ref.group, ref.kind):
                self._add_v0_agent(profile, agent, namespace, "", ())
            elif project.rejects(PairRef(namespace, harness, profile.name)):
                profile.is_rejected = True
                profile.add_unknown("", Step("the agent does not compile", agent, ("spec",)))
            else:
                self._add_sandbox(profile, agent)
            self._add_standalone_sandboxes(profile)
            for document, home in list(profile.documents.items()):
                self._add_models_and_prompts(profile, document, home)
            self.add_account_tokens(profile, profile.documents)
            yield profile

    def add_account_tokens(self, profile: Profile, documents: Mapping[Document, str]) -> None:
        """Give an agent the roles of each ServiceAccount whose token its `documents` or servers use.

        We cannot tell which requests are made with a token, so all that the roles allow counts.
        """
        holders = dict(documents)
        for server in profile.servers:
            holders |= {pod.document: pod.namespace for pod in server.pods}
        for holder, namespace in holders.items():
            for origin, account in self._find_tokens(holder, namespace):
                profile.token_accounts.append(account)
                profile.tools.append(Tool("", "", origin, self.accounts.list_powers(account, EVERYTHING)))

    def _list_tokens(self, holder: Document, namespace: str) -> list[tuple[Step, Account]]:
        """Return the accounts whose token Secrets an object reads, each after the field that reads it."""
        tokens = []
        for use in list_secrets(holder, namespace):
            if use.key in ("ca.crt", "namespace"):  # Kubernetes adds these beside the token.
                continue
            for secret in self.environment.graph.find("Secret", use.namespace, use.name):
                for at, name in list_token_accounts(secret):
                    account = self.accounts.find((use.namespace, name), step_at(secret, *at))
                    tokens.append((use.step._replace(text=f"the token in {use.title}"), account))
        return tokens

    def _find(self, referrer: Document, kind: str, namespace: str, name: str) -> list[Document]:
        """Return the objects that a reference in `referrer` may mean. Git can have several copies of one."""
        found = self.environment.find(kind, namespace, name)
        # A manifest without a namespace may be applied to any.
        if not found and not referrer.ref.namespace:
            found = self.environment.find(kind, None, name)
        # If the referrer's own build has the object, another build's copy without a namespace goes elsewhere.
        own = [copy for copy in found if copy.entrypoint and copy.entrypoint == referrer.entrypoint]
        found = [copy for copy in found if copy in own or not own or copy.ref.namespace]
        # kagent 0.x and 1.0 can have objects with the same kind and name.
        return [document for document in found if document.ref.group == referrer.ref.group] or found

    def _is_missing(self, referrer: Document, found: Sequence[Document]) -> bool:
        """Return whether the cluster may have another object than those that a reference found in Git."""
        return not self.environment.list_dependable(found, referrer)

    def _add_models_and_prompts(self, profile: Profile, document: Document, home: str) -> None:
        """Add the ModelConfigs and prompts that an object in the namespace `home` refers to."""
        for reference in list_references(document):
            kind, namespace, name = reference.kind, reference.namespace or home, reference.name
            if kind in ("ModelConfig", "Memory") or (kind == "ConfigMap" and reference.is_prompt):
                found = self._find(document, kind, namespace, name)
                profile.documents |= dict.fromkeys(found, namespace)
                # kagent's chart installs the default model, so most repositories do not define it.
                if kind == "ModelConfig" and name != v0.DEFAULT_MODEL and self._is_missing(document, found):
                    profile.missing_models.append(Step(f"{namespace}/{name}", document, ("spec",)))

    # MCP servers

    def _build_server(
        self,
        origin: Step,
        namespace: str,
        url: str,
        login: Login,
        project: ProjectSettings,
        headers: Headers = (),
    ) -> Server:
        pin = project.pins.get((namespace, origin.text))
        return Server(origin, namespace, url, login, pin, self.environment, self.accounts, headers)

    def _connect(self, profile: Profile, entry: Step, reference: object, home: str) -> Iterator[Server]:
        """Yield the server that an `entry` of `tools` refers to, once for each of its definitions."""
        assert entry.document is not None
        kind, namespace, name = _read_reference(reference, "MCPServer", home)
        found = self._find(entry.document, kind, namespace, name)
        if kind == "Service":  # kmcp creates a Service with the name of each MCPServer.
            found = found or self._find(entry.document, "MCPServer", namespace, name)
        definitions: list[Document | None] = [*found]
        if self._is_missing(entry.document, found):
            definitions.append(None)  # This stands for the server that only the cluster has.
        for document in definitions:
            # Unless the object has a URL of its own, the server is behind a Service of the same name.
            url = f"http://{_CHART_SERVICES.get(name, name)}.{namespace}.svc/mcp"
            places = [(entry, home)]
            if document and document.ref.kind in ("RemoteMCPServer", "ToolServer"):
                urls = (text for at, text in walk_fields(document.value.get("spec")) if at[-1:] == ("url",))
                url = next(urls, url)
                places.insert(0, (step_at(document, "spec"), namespace))
            if document:
                profile.documents[document] = namespace
            connection = read_connection(url, places, self.environment)
            origin = Step(name, document, ("spec",))
            headers = tuple((header.name, header.value) for header in connection.headers)
            server = self._find_server(origin, namespace, url, connection.login, profile.project, headers)
            profile.bindings.append((server, connection))
            yield server

    def read_unused_server(self, server: Document) -> Profile:
        """Return what kagent's controllers do with any server: run its Pod, or log in to list its tools."""
        stack = self.environment.stacks[self.environment.sources[server]]
        profile = Profile(self.environment, stack, ProjectSettings(), is_unused=True)
        ref, namespace = server.ref, server.ref.namespace or DEFAULT_NAMESPACE
        list(self._connect(profile, step_at(server, "kind"), {"kind": ref.kind, "name": ref.name}, namespace))
        # kagent does not run what is behind a URL, so that counts only once an agent uses it.
        if ref.kind != "MCPServer":
            hosts = [connection for _, connection in profile.bindings]
            return replace(profile, documents={}, bindings=[], hosts=hosts, registered=profile.bindings)
        return profile

    def _add_shell(self, profile: Profile, shell: Tool, hosts: list[Connection], bound: list[Server]) -> None:
        """Record a shell that can connect to `hosts` and to the `bound` servers."""
        profile.runs_any_code = True
        own = SANDBOXED_SHELL._replace(qualifier="in a sandbox") if shell.server else SANDBOXED_SHELL
        powers, servers = [own, *shell.powers], list(bound)
        for host in hosts:
            # A wildcard lets the model choose the host. A named one is the reviewer's choice.
            if ANY in host.url:
                via = (host.step._replace(text=host.url),)
                powers.append(Power(Ability.SEND_DATA, extent=named_extent("hosts", host.url), via=via))
            # A tool server needs no login, so an allowed host is as good as a binding.
            for url in self.environment.graph.expand_host(host.url):
                server = self._find_server(Step(url), host.namespace, url, host.login, profile.project)
                if server.programs:
                    servers.append(server)
                    profile.bindings.append((server, host))
        profile.tools.append(replace(shell, powers=powers))
        # Tool lists and approvals are enforced by the runtime, so a command that calls the server skips them.
        for server in dict.fromkeys(servers):
            origin = shell.origin._replace(text=f"{server.name}, through {shell.origin.text}")
            profile.add_tools(
                server, shell.member, origin, needs_approval=shell.needs_approval, is_bypass=True
            )

    # kagent 1.0 and Substrate

    def _list_attached_harnesses(self, template: Document, namespace: str) -> list[str]:
        """Name the Harnesses that run an AgentTemplate. That includes listed ones that are not in Git."""
        listed = get_list(template.value, "spec", "harnesses", "include")
        names = [str(get_field(entry, "name")) for entry in listed]
        # In v1alpha2 the template must name the Harness. In v1alpha3 the Harness's selector alone decides.
        for harness in self._find(template, "Harness", namespace, ANY):
            selector = get_field(harness.value, "spec", "allowedAgentTemplates", "selector")
            if selector is None or not matches_selector(selector, template.value):
                names = [name for name in names if name != harness.ref.name]
            elif template.ref.api_version != v0.OLD_VERSION:
                names.append(harness.ref.name or "")
        return sorted(set(names))

    def _add_sandbox(self, profile: Profile, agent: Document) -> None:
        """Record an agent that runs on a Harness: its tools, its allowed hosts, and what its runtime adds."""
        namespace = profile.namespace
        harnesses = self._find(agent, "Harness", namespace, profile.harness)
        profile.documents |= dict.fromkeys([agent, *harnesses], namespace)
        profile.pods += (self._read_pod(harness, namespace, self.environment) for harness in harnesses)
        # A Harness chooses its runtime with a key such as `spec.claude`, or `spec.byo` for a custom image.
        variants = {key for harness in harnesses for key in as_mapping(harness.value.get("spec"))}
        # kagent's chart names its Harnesses after their variants. Any other could run anything.
        if self._is_missing(agent, harnesses):
            is_from_chart = profile.harness in ("kagent-default", "claude-default", "codex-default")
            variants.add(profile.harness.partition("-")[0] if is_from_chart else "byo")
        runtime = profile.project.runtimes.get((namespace, profile.harness))
        # kagent's Claude runtime exposes the whole server, whichever tools a binding lists.
        self._add_templates(profile, agent, ignores_lists=runtime is None and "claude" in variants)
        self._add_egress_policies(profile, agent, namespace)
        self._add_credential_hosts(profile, harnesses)

        origin = step_at(harnesses[0], "spec") if harnesses else step_at(agent, "spec", "harnessRef")
        # kagent-runtime has no shell, and it lets the stricter of two bindings of a tool win.
        if runtime and runtime.is_kagent_runtime:
            _apply_stricter_approval(profile.tools)
            return
        if "byo" in variants:
            images = [get_field(harness.value, "spec", "workload", "image") for harness in harnesses]
            image = image_repository(str(next(filter(None, images), f"Harness {profile.harness}")))
            profile.add_unknown(
                "",
                origin._replace(text=f"the program in {image} is unknown"),
                image,
                is_missing=not harnesses,
            )
            profile.runs_any_code = True
        # Outside kagent 1.0, its ADK runtime adds a shell only for skills. `disableBash` covers no other.
        has_adk_shell = bool(profile.skills) if runtime else self.installation.has_shell
        if variants & {"claude", "codex"} or (has_adk_shell and "byo" not in variants):
            shell = Tool("bash", "", origin._replace(text=f"the shell of Harness {profile.harness}"))
            self._add_shell(profile, shell, profile.hosts, profile.servers)

    def _add_templates(self, profile: Profile, agent: Document, *, ignores_lists: bool) -> None:
        """Record the tools and skills of an agent's template, and those of its sub-agents."""
        inline: FieldPath = ("spec",) if agent.ref.kind == "AgentTemplate" else ("spec", "template", "inline")
        templates = [(agent, inline, "")]

        def add_template(referrer: Document, at: FieldPath, member: str) -> None:
            if name := str(get_field(referrer.value, *at, "name") or ""):
                found = self._find(referrer, "AgentTemplate", profile.namespace, name)
                if self._is_missing(referrer, found):
                    reason = Step(f"AgentTemplate {name} was not found", referrer, at)
                    profile.add_unknown(member, reason, "AgentTemplate", name, is_missing=True)
                elif member:
                    profile.sub_agents.append(named_extent(freeze(["AgentTemplate", name])))
                templates.extend((new, ("spec",), member) for new in found if new not in profile.documents)
                profile.documents |= dict.fromkeys(found, profile.namespace)

        add_template(agent, ("spec", "template", "ref"), "")
        # `add_template` appends each sub-agent's template to this list, so the loop visits the whole tree.
        for template, at, member in templates:
            for key in ("skills", "plugins"):
                _add_skills(profile, template, (*at, key))
            self._add_plugin_servers(profile, template, (*at, "plugins"), member)
            for index, entry in enumerate(get_list(template.value, *at, "tools")):
                where = (*at, "tools", index)
                for key in ("agent", "subAgent"):
                    child = f"{member}/{get_field(entry, key, 'name')}".lstrip("/")
                    add_template(template, (*where, key, "templateRef"), child)
                    _add_placement(profile, template, (*where, key))
                if binding := as_mapping(get_field(entry, "mcp")):
                    self._add_binding(
                        profile, step_at(template, *where), binding, member, ignores_list=ignores_lists
                    )

    def _add_binding(
        self, profile: Profile, entry: Step, binding: Mapping[str, Any], member: str, *, ignores_list: bool
    ) -> None:
        """Record the tools that one `mcp` entry gives. If it lists none, it gives all of its server's."""
        names = [] if ignores_list else get_list(binding, "tools")
        needs_approval = binding.get("requireApproval") is True
        reference = {"kind": "RemoteMCPServer", **as_mapping(binding.get("server"))}
        for server in self._connect(profile, entry, reference, profile.namespace):
            origin = Step(server.name, entry.document, (*entry.field, "mcp"))
            profile.add_tools(server, member, origin, names, needs_approval=needs_approval)

    def _add_plugin_servers(self, profile: Profile, template: Document, at: FieldPath, member: str) -> None:
        """Record the servers in the `mcp.json` of a template's plugins. No tool of theirs needs approval."""
        key = template.ref.kind, (profile.namespace, template.ref.name or "")
        for found in profile.project.plugin_servers.get(key, ()):
            origin = Step(found.name, template, at)
            if not found.url:
                command, version = format_sentence(found.command), found.digest.partition(":")[2][:12]
                reason = f"a plugin starts the MCP server {found.name} with `{command}`, and code {version}"
                profile.add_unknown(member, origin._replace(text=reason), found.name, found.digest)
                profile.runs_any_code = True
                continue
            connection = Connection(found.url, profile.namespace, origin)
            server = self._find_server(
                Step(found.name), profile.namespace, found.url, connection.login, profile.project
            )
            profile.bindings.append((server, connection))
            profile.add_tools(server, member, origin)

    def _add_standalone_sandboxes(self, profile: Profile) -> None:
        """Record a tool that runs commands in sandboxes. The model chooses the template and its namespace."""
        if tool := profile.find_tool_that_reaches("sandboxes"):
            own_hosts = len(profile.hosts)
            for template in filter(is_installation, self.environment.find("SandboxTemplate", None, ANY)):
                self.add_sandbox_template(profile, template)
            self._add_shell(profile, replace(tool, powers=()), profile.hosts[own_hosts:], [])

    def add_sandbox_template(self, profile: Profile, template: Document) -> None:
        """Record the image, variables and allowed hosts of a SandboxTemplate."""
        namespace = profile.documents[template] = template.ref.namespace or DEFAULT_NAMESPACE
        profile.pods.append(self._read_pod(template, namespace, self.environment))
        self._add_egress_policies(profile, template, namespace)

    def _add_credential_hosts(self, profile: Profile, harnesses: Sequence[Document]) -> None:
        """Record the `url` of each `credentialRef`. The sandbox may call it, and it receives the Secret."""
        for harness in harnesses:
            for index, entry in enumerate(get_list(harness.value, "spec", "env")):
                if url := get_field(entry, "credentialRef", "url"):
                    place = step_at(harness, "spec", "env", index), profile.namespace
                    profile.hosts.append(read_connection(str(url), [place], self.environment))

    def _add_egress_policies(self, profile: Profile, agent: Document, home: str) -> None:
        """Record the hosts that the EgressPolicies of an Agent or a SandboxTemplate allow."""
        for reference in get_list(agent.value, "spec", "egressPolicyRefs"):
            kind, namespace, name = _read_reference(reference, "EgressPolicy", home)
            policies = self._find(agent, kind, namespace, name)
            if self._is_missing(agent, policies):
                reason = Step(f"{kind} {name} was not found", agent, ("spec", "egressPolicyRefs"))
                profile.add_unknown("", reason, kind, name, is_missing=True)
            for policy in policies:
                profile.documents[policy] = namespace
                for index, destination in enumerate(get_list(policy.value, "spec", "destinations")):
                    place = step_at(policy, "spec", "destinations", index), namespace
                    url = str(get_field(destination, "origin"))
                    profile.hosts.append(read_connection(url, [place], self.environment))

    # kagent 0.x

    def _add_v0_agent(
        self, profile: Profile, written: Document, namespace: str, member: str, callers: tuple[Document, ...]
    ) -> None:
        """Record a kagent 0.x agent and those that it calls. `callers` are the agents above it."""
        if written in profile.documents:
            return
        profile.documents[written] = namespace
        agent, servers = v0.as_v1alpha2(written), []
        for index, entry in enumerate(get_list(agent.value, *v0.DECLARATIVE, "tools")):
            step = step_at(agent, *v0.DECLARATIVE, "tools", index)
            binding, called = get_field(entry, "mcpServer"), get_field(entry, "agent")
            has_server = bool(get_field(binding, "name"))
            if has_server:
                for server in self._connect(profile, step, binding, namespace):
                    servers.append(server)
                    origin = Step(server.name, agent, (*step.field, "mcpServer", "toolNames"))
                    for name in map(str, get_list(binding, "toolNames") or server.list_tools()):
                        is_guarded = name != ANY and name in get_list(binding, "requireApproval")
                        profile.tools.append(
                            Tool(name, member, origin, server.list_powers(name), is_guarded, server)
                        )
            if called:
                self._add_v0_sub_agent(
                    profile, step, _read_reference(called, "Agent", namespace), member, (*callers, written)
                )
            elif not has_server:
                profile.add_unknown(member, step._replace(text="a tool of an unknown type"), freeze(entry))
        self._add_v0_pod(profile, read_pod(agent, namespace, self.environment), member, servers)

    def _add_v0_sub_agent(
        self,
        profile: Profile,
        entry: Step,
        reference: tuple[str, str, str],
        parent: str,
        callers: tuple[Document, ...],
    ) -> None:
        """Record the agent that the last of `callers` uses as a tool, or why its effect is unknown."""
        kind, home, name = reference
        member, found = f"{parent}/{name}".lstrip("/"), self._find(callers[-1], kind, home, name)
        # We do not know how kagent runs agents that call each other.
        is_cycle = not set(callers).isdisjoint(found)
        if is_cycle or self._is_missing(callers[-1], found):
            problem = "is part of a cycle" if is_cycle else "was not found"
            profile.add_unknown(
                member,
                entry._replace(text=f"{kind} {name} {problem}"),
                home,
                name,
                problem,
                is_missing=not is_cycle,
            )
        # This is the identity that the sub-agent would get above if it were deleted, which is no gain.
        if found:
            profile.sub_agents.append(named_extent(freeze([home, name, "was not found"])))
        for document in found:
            self._add_v0_agent(profile, document, home, member, callers)

    def _add_v0_accounts(self, pod: Pod) -> None:
        agent = pod.document
        # Unless it is given another account, kagent creates one with the agent's name.
        defaults = [setting.value for setting in self.installation.find("defaultserviceaccountname")]
        named = pod.spec.get("serviceAccountName")
        account_names = [str(named)] if named else [agent.ref.name or "", *defaults]
        for name in filter(None, account_names):
            # Roles are bound to a name, so an agent named like an account of the chart gets its roles.
            is_generated = name == agent.ref.name and not name.endswith(("kagent-controller", KAGENT_TOOLS))
            user = pod.step("serviceAccountName")
            pod.accounts.append(self.accounts.find((pod.namespace, name), user, is_generated=is_generated))

    def _add_v0_pod(self, profile: Profile, pod: Pod, member: str, servers: Sequence[Server]) -> None:
        """Record a kagent 0.x agent's Pod, and the shell that it gets for skills or `executeCodeBlocks`."""
        agent = pod.document
        self._add_v0_accounts(pod)
        if not member:  # A sub-agent is an agent of its own, and answers for its Pod.
            profile.pods.append(pod)
        for container in pod.containers:
            image = image_repository(str(container.spec.get("image") or ""))
            if image or agent.ref.kind not in ("Agent", "SandboxAgent"):
                reason = f"the program in {image or f'this {agent.ref.kind}'} is unknown"
                profile.add_unknown(member, pod.step(*container.field, "image")._replace(text=reason), image)
                profile.runs_any_code = True

        at = ("spec", "sandbox", "network", "allowedDomains")
        hosts = [
            Connection(str(host), pod.namespace, step_at(agent, *at)) for host in get_list(agent.value, *at)
        ]
        profile.hosts += hosts
        if _add_skills(profile, agent, ("spec", "skills")):
            cause = Step("the shell for skills", agent, ("spec", "skills"))
        elif get_field(agent.value, *v0.DECLARATIVE, "executeCodeBlocks"):
            cause = Step("executeCodeBlocks", agent, (*v0.DECLARATIVE, "executeCodeBlocks"))
        else:
            return
        powers = [
            power for account in pod.accounts for power in self.accounts.list_powers(account, EVERYTHING)
        ]
        # kagent's controller makes the container privileged, so that it can start the shell's sandbox.
        context = as_mapping(pod.spec.get("securityContext"))
        if context.get("privileged") or context.get("allowPrivilegeEscalation") is not False:
            powers.append(
                Power(Ability.RUN_CODE, "", named_extent("node"), qualifier="in a privileged container")
            )
        # That sandbox can connect only to the allowed hosts.
        reachable = [server for server in servers if _is_reachable(server, hosts)]
        self._add_shell(profile, Tool("bash", member, cause, powers), hosts, reachable)

    # kube-agents

    def _add_platform_agent(self, profile: Profile, agent: Document) -> None:
        """Record a PlatformAgent and its plugins. It always has a shell, which can use all of its roles."""
        pod = read_pod(agent, profile.namespace, self.environment)
        user = step_at(agent, "spec", "security", "serviceAccountName")
        named = user.read()
        # The operator creates the account, unless it is named and has no annotations.
        is_generated = not named or bool(
            get_field(agent.value, "spec", "security", "serviceAccountAnnotations")
        )
        name = profile.namespace, str(named or profile.name)
        pod.accounts.append(self.accounts.find(name, user, is_generated=is_generated))
        profile.pods.append(pod)
        profile.documents[agent] = profile.namespace
        shell = Step("its shell", agent, ("kind",))
        self._add_shell(
            profile, Tool("", "", shell, self.accounts.list_powers(pod.accounts[0], EVERYTHING)), [], []
        )
        # It also reaches clusters as its Google account, which no role in Git limits.
        cluster = [
            str(get_field(agent.value, "spec", "harness", key)) for key in ("projectId", "clusterName")
        ]
        profile.add_unknown(
            "", shell._replace(text="its tools, which the kube-agents operator chooses"), *cluster
        )
        for plugin in self.environment.find("AgentPlugin", profile.namespace, ANY):
            if get_field(plugin.value, "spec", "agentRef") == profile.name:
                profile.documents[plugin] = profile.namespace
                profile.pods.append(read_pod(plugin, profile.namespace, self.environment))


def add_invoked_agents(profiles: Sequence[Profile], others: Iterable[Profile]) -> None:
    """Give each profile that can invoke any agent the tools of the rest, and those of `others`."""
    callers = {profile: tool for profile in profiles if (tool := profile.find_tool_that_reaches("agents"))}
    callees = {callee: list(callee.tools) for callee in (*profiles, *others)} if callers else {}
    for (caller, means), (callee, tools) in product(callers.items(), callees.items()):
        # kagent does not run the agents of kube-agents.
        if callee is caller or (callee.document and callee.document.ref.kind == "PlatformAgent"):
            continue
        for tool in tools:
            member = f"{callee.name} (through {means.name})"
            is_guarded = means.needs_approval or tool.needs_approval
            caller.tools.append(replace(tool, member=member, needs_approval=is_guarded, is_bypass=True))


def _apply_stricter_approval(tools: list[Tool]) -> None:
    """Require approval for each tool that another binding of the same server requires it for."""
    guarded = {(tool.member, tool.server, tool.name) for tool in tools if tool.needs_approval}
    for index, tool in enumerate(tools):
        if (tool.member, tool.server, tool.name) in guarded or (tool.member, tool.server, ANY) in guarded:
            tools[index] = replace(tool, needs_approval=True)


def _read_reference(reference: object, kind: str, namespace: str) -> tuple[str, str, str]:
    """Return the kind, namespace and name in a reference. The arguments are the defaults."""
    prefix, _, name = str(get_field(reference, "name")).rpartition("/")  # Before kagent 0.7: NAMESPACE/NAME.
    home = prefix or get_field(reference, "namespace") or namespace
    return str(get_field(reference, "kind") or kind), str(home), name


def _add_placement(profile: Profile, parent: Document, at: FieldPath) -> None:
    """Record whether the sub-agent at a field, if there is one, has a sandbox of its own."""
    binding = as_mapping(get_field(parent.value, *at))
    if template := get_field(binding, "templateRef", "name"):
        is_annotated = binding.get("name") in list_dedicated(parent)
        is_dedicated = is_annotated or binding.get("isolation") == "Dedicated"
        profile.placements.append(Placement(str(template), is_dedicated, step_at(parent, *at)))


def _add_skills(profile: Profile, document: Document, at: FieldPath) -> bool:
    """Record the repositories of the skills in a field, and return whether there are any."""
    count, namespace = len(profile.skills), document.ref.namespace or profile.namespace
    secrets = list(list_secrets(document, namespace, at))
    for where, text in walk_fields(get_field(document.value, *at), at):
        # An image is in `source.oci`, or in the list `refs` in kagent 0.x. The other fields are for Git and
        # S3.
        if where[-1] == "oci" or where[-2] == "refs":
            profile.skills.append(Connection(image_repository(text), namespace, step_at(document, *where)))
        elif where[-1] in ("url", "uri", "bucket", "endpoint"):
            profile.skills.append(Connection(text, namespace, step_at(document, *where), secrets))
    return len(profile.skills) > count


def _is_reachable(server: Server, patterns: Sequence[Connection]) -> bool:
    """Return whether an entry of `allowedDomains`, such as `*.svc.cluster.local`, matches a server."""
    host = server.address.partition("/")[0]
    spellings = (host, f"{host}.svc", f"{host}.svc.cluster.local")
    return any(fnmatchcase(spelling, pattern.url) for pattern in patterns for spelling in spellings)
