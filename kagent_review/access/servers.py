"""Work out the abilities that each tool of an MCP server gives.

An agent knows a server only by its URL. We follow that URL through Services and gateways to the *ends* of its
route, each of which is a workload in Git, an external host, or a Service whose workload is not in Git. Then
we ask three sources about each tool, in this order:

1. Our catalog, if it knows the program at that end (`catalog.py`). For a Kubernetes tool, the roles of the
   program's ServiceAccount limit the result (`powers.py`).
2. The annotation in which the server's owners classify its tools (`claims.py`).
3. The server's *pin*, a committed copy of its tool list, which says whether a tool is read-only.

If none of them has an answer, the tool has the ability `unknown`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import cache, cached_property
from typing import Final

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.toolpins import Ability, ToolPin
from kagent_render.sources.builds.built import with_default_namespace
from kagent_review.access.catalog import (
    KAGENT_TOOLS,
    Program,
    ToolEffect,
    list_sensitive_tools,
    recognize_host,
    recognize_service,
)
from kagent_review.access.claims import Claims
from kagent_review.access.environments import Environment
from kagent_review.access.pods import Pod, read_pod
from kagent_review.access.powers import Account, Accounts, Power, describe_role, named_extent
from kagent_review.access.rbac import EVERYTHING
from kagent_review.access.steps import Step
from kagent_review.inventory.links.references import ANY, is_installation
from kagent_review.inventory.links.routes import NamespacedName

CHART_SERVER: Final = "kagent-tool-server"
"""The name of the RemoteMCPServer that kagent's chart creates for kagent-tools."""

Login = frozenset[tuple[str, str]]
"""Pairs of a header's name in lower case, and its value or the name of its Secret."""
Headers = tuple[tuple[str, str], ...]
"""Pairs of a header's name in lower case and its literal value. The last of a name wins."""

_CLUSTER_ABILITIES: Final = (Ability.READ_SECRETS, Ability.CHANGE_CLUSTER)


class Server:
    """An MCP server, with the programs and accounts behind its address.

    Attributes:
        origin: Its name, with its manifest if the repository has one.
        title: What findings call it, such as `server shop/tools`.
        address: Identifies the server across versions, even if its object is renamed.
        login: The credentials that the agent sends to it, by header. A value may be a literal secret.
        pods: The workloads on its route.
        accounts: The accounts of those, and of the Services whose workloads are not in the repository.
        programs: The programs that the catalog knows.
        gaps: For each other end of its route, why the tools there are unknown.
        claims: What its annotation says about the tools that the catalog lacks.
    """

    def __init__(
        self,
        origin: Step,
        namespace: str,
        url: str,
        login: Login,
        pin: ToolPin | None,
        environment: Environment,
        accounts: Accounts,
        headers: Headers = (),
    ) -> None:
        self.origin, self.name, self.namespace, self.url = origin, origin.text, namespace, url
        self.address, self.login, self.pin = normalize_address(url, namespace), login, pin
        self.title = f"server {namespace}/{self.name}"
        self.pinned = pin.tools if pin else {}
        self.pods: list[Pod] = []
        self.accounts: list[Account] = []
        self.programs: list[tuple[Program, Account]] = []
        self.gaps: list[Step] = []
        self._prefixes: list[str] = []
        self._unknown_prefixes: list[str] = []
        self._environment, self._accounts = environment, accounts
        self._get_powers_of_effect = cache(self._list_powers_of_effect)
        self.list_powers: Callable[[str], Sequence[Power]] = cache(self._list_powers)  # Agents share servers.
        graph = environment.graph
        if origin.document:
            self.route = graph.trace_server(with_default_namespace(origin.document, namespace))
        else:
            self.route = graph.trace(url, namespace)
        # A program in the catalog is no proxy, whatever addresses it is given.
        if (direct := self.route.unproxied) and all(
            read_pod(workload, account[0], environment).programs
            for workload, account in direct.accounts_by_workload
        ):
            self.route = direct
        for workload, account in self.route.accounts_by_workload:
            self._add_workload(workload, account)
        self._add_hosts(headers)
        self._add_dead_ends()
        self._add_prefixes()
        # Behind a gateway, one team's annotation must not classify the tools of another's server.
        self.claims = Claims(self.route.objects if len(self.gaps) <= 1 else filter(None, [origin.document]))

    def _add_hosts(self, headers: Headers) -> None:
        """Record the external hosts on the route. Their options are in the URL's path and in the headers."""
        called, *segments = self.address.split("/")
        options = dict(headers) | dict(self.login) | {f"/{segment}": "true" for segment in segments}
        for host in self.route.external_hosts:
            # A gateway on the way may rewrite the path and drop the headers.
            if program := recognize_host(host, options if host == called and ".." not in segments else {}):
                self.programs.append((program, Account(("", host), [], Step(""))))
            else:
                self.gaps.append(Step(f"{host} is an external host"))

    def _add_dead_ends(self) -> None:
        """Record the Services whose workloads are not in Git. We know those of kagent's chart by name."""
        for namespace, name in self.route.dead_ends:
            program = recognize_service(KAGENT_TOOLS if self.name == CHART_SERVER else name)
            # The chart's other servers have no roles, and the tools of any other count as unknown anyway.
            is_admin = program is not None and program.name == KAGENT_TOOLS
            assumption = (
                f"kagent's chart was not read, and by default it lets {namespace}/{name} do anything"
                if is_admin
                else ""
            )
            # Charts give a Service and its account the same name, and Git may bind roles to that.
            account = self._accounts.find(
                (namespace, name), Step(""), is_generated=True, assumption=assumption
            )
            self.accounts.append(account)
            if program:
                self.programs.append((program, account))
            else:
                self.gaps.append(Step(f"the path ends at {namespace}/{name}, whose workload was not found"))

    def _add_prefixes(self) -> None:
        """Record a gateway's targets. It offers the tool `search` of `docs` as `docs_search`."""
        for document in self.route.objects:
            for target in get_list(document.value, "spec", "mcp", "targets"):
                self._prefixes.append(f"{get_field(target, 'name')}_")
                host = get_field(target, "static", "host")
                if host and self._may_be_unknown(str(host), document.ref.namespace or ""):
                    self._unknown_prefixes.append(self._prefixes[-1])

    def _may_be_unknown(self, host: str, namespace: str) -> bool:
        """Return whether requests to a host may reach a program that the catalog does not know."""
        route = self._environment.graph.trace(host, namespace)
        if any(pod.document in route.objects and not pod.programs for pod in self.pods):
            return True
        programs = [recognize_host(external, {}) for external in route.external_hosts]
        return not all([*programs, *(recognize_service(name) for _, name in route.dead_ends)])

    def _add_workload(self, workload: Document, name: NamespacedName) -> None:
        """Record a workload on the route, with its programs. `name` is that of its ServiceAccount."""
        ref, pod = workload.ref, read_pod(workload, name[0], self._environment)
        # Agents call a Service, so the Deployment behind it may be renamed.
        for service in self._environment.graph.list_services(workload):
            if any(
                hop.ref.kind == "Service" and hop.ref.name == service.ref.name for hop in self.route.objects
            ):
                pod.name = f"server {name[0]}/{service.ref.name}"
        # The controller's settings and roles change with every upgrade. Its tools do not use them.
        if is_installation(workload):
            if [program.name for program in pod.programs] == ["kagent-api"]:
                self.programs.append((pod.programs[0], Account(name, [], Step(""))))
            else:
                self.gaps.append(Step("kagent's own API", workload, ("kind",)))
            return
        sends_token = "authorization" in dict(self.login)
        assumption = ""
        if any(found.has_other_login or (found.accepts_tokens and sends_token) for found in pod.programs):
            assumption = f"{pod.name} uses a kubeconfig or the caller's token"
        # The server's operator creates an account with one of these names.
        is_generated = ref.kind == "MCPServer" and name[1] in (ref.name, f"{ref.name}-sa")
        user = pod.step("serviceAccountName")
        account = self._accounts.find(name, user, is_generated=is_generated, assumption=assumption)
        pod.accounts.append(account)
        self.pods.append(pod)
        self.accounts.append(account)
        self.programs += ((program, account) for program in pod.programs)
        if not pod.programs:
            text = f"{ref.kind} {ref.name} runs an unknown program"
            powers = self._get_powers_of_effect(ToolEffect(EVERYTHING, escalates=True), account)
            allowed = {power.ability for power in powers if not power.assumptions} - {Ability.UNKNOWN}
            if allowed:
                text += f" as {account}, whose roles allow {', '.join(sorted(allowed))}"
            self.gaps.append(Step(text, workload, ("kind",)))

    @cached_property
    def has_reach(self) -> bool:
        """Whether any of its tools calls agents or uses sandboxes."""
        return any(program.name == "kagent-api" for program, _ in self.programs)

    def list_tools(self) -> list[str]:
        """Return the names of all tools. `*` stands for those whose names are unknown."""
        names = [name for program, _ in self.programs for name, effect in program.tools.items() if effect]
        is_complete = (
            self.programs and not self.gaps and not any(program.may_have_more for program, _ in self.programs)
        )
        # A pin is the server's own list of its tools, so it leaves no unknown names.
        others = list(self.pinned) if self.pinned or is_complete else [*self.claims.by_name, ANY]
        return list(dict.fromkeys(names + others))

    def is_cataloged(self, tool: str) -> bool:
        """Return whether the catalog describes every program that may answer a call of the tool."""
        # A gateway sends this tool to an unknown program, which may reuse a name from the catalog.
        if self.gaps and tool.startswith(tuple(self._unknown_prefixes)):
            return False
        is_routed = not self.gaps or tool.startswith(tuple(self._prefixes))
        return is_routed and any(self.find_effects(tool))

    def list_claims(self) -> Iterator[tuple[str, tuple[Ability, ...], Step]]:
        """Yield each tool that the repository classifies, with the abilities that it claims and where."""
        yield from self.claims
        for name, pinned in self.pinned.items():
            assert self.pin is not None
            # A pull request can forge the server's `readOnlyHint` as easily as it can add a mark.
            if (
                pinned.access == "read-only"
                and not self.is_cataloged(name)
                and self.claims.find(name) is None
            ):
                step = Step("its pin", place=SourcePosition(self.pin.path, 1, 1))
                yield name, (Ability.SEND_DATA,) if pinned.takes_url else (), step

    def _list_powers(self, tool: str) -> list[Power]:
        """Return a tool's abilities. The catalog comes first, then the annotation, then the pin."""
        pinned, extent = self.pinned.get(tool), named_extent(self.address, tool)
        powers: list[Power] = []
        for effect, program, account in self.find_effects(tool):
            if not effect:
                continue
            for power in self._get_powers_of_effect(effect, account):
                # No role measures `write`, so each tool is a grant of its own.
                own = named_extent(self.address + program.scope, tool)
                powers.append(power._replace(extent=own) if power.ability is Ability.WRITE else power)
        if self.is_cataloged(tool):
            return powers
        if (claimed := self.claims.find(tool)) is not None:
            for ability in sorted(claimed):
                namespace = ANY if ability in _CLUSTER_ABILITIES else ""
                powers.append(Power(ability, namespace, extent, (self.claims.step,)))
            if Ability.RUN_CODE in claimed:
                for account in self.accounts:
                    powers += self._get_powers_of_effect(ToolEffect(EVERYTHING, escalates=True), account)
            return powers
        if pinned and pinned.takes_url:
            powers.append(Power(Ability.SEND_DATA, "", extent, (Step("takes a URL in its pin"),)))
        if pinned and pinned.access != "read-only":
            return [*powers, Power(Ability.WRITE, "", extent, (Step("not read-only in its pin"),))]
        # `resources_get` is read-only and shows Secrets, so pinning an unrecognized copy must not clear it.
        if pinned and tool not in list_sensitive_tools():
            return powers
        return powers + [
            Power(Ability.UNKNOWN, "", extent, (gap,)) for gap in self.gaps or [Step("not in the catalog")]
        ]

    def find_effects(self, tool: str) -> Iterator[tuple[ToolEffect | None, Program, Account]]:
        """Yield each program that may answer a call of a tool. The effect is None if it is disabled."""
        for name in dict.fromkeys(tool.removeprefix(prefix) for prefix in ("", *self._prefixes)):
            for program, account in self.programs:
                if name in program.tools:
                    yield program.tools[name], program, account

    def _list_powers_of_effect(self, effect: ToolEffect, account: Account) -> list[Power]:
        """Return the abilities that a tool from the catalog gives if its server runs as `account`."""
        powers = []
        for ability in effect.abilities:
            namespace = account.name[0] if ability is Ability.RUN_CODE else ""
            extent = EVERYTHING if ability is Ability.SEND_DATA else named_extent(self.address, "its Pod")
            if not effect.needs:
                powers.append(Power(ability, namespace, extent))
            for bound in account.roles:
                if any(allowed.intersect(need) for need in effect.needs for allowed in bound.permissions):
                    via = (account.user, *describe_role(bound))
                    powers.append(Power(ability, namespace, extent, via, assumptions=bound.assumptions))
        for power in self._accounts.list_powers(account, effect.requests, escalates=effect.escalates):
            # A tool that reads some Secrets does not excuse one that reads them all.
            if effect.qualifier and not power.qualifier:
                powers.append(
                    power._replace(qualifier=effect.qualifier, extent=named_extent(effect.qualifier))
                )
            else:
                powers.append(power)
        return powers


def normalize_address(url: str, namespace: str) -> str:
    """Return a URL's `host/path`, with one spelling for all the DNS names of a Service.

    In the namespace `shop`, both `http://tools:8080/sse` and `http://tools.shop.svc.cluster.local/mcp?a=b`
    become `tools.shop/mcp`.
    """
    host, _, path = re.sub(r"^\w+://([^/?#]*@)?|[?#].*", "", url).partition("/")
    host = re.sub(r"(\.svc(\.cluster\.local)?)?\.?(:\d+)?$", "", host.lower())
    if "." not in host and host != "localhost":
        host = f"{host}.{namespace}"
    # MCP's SDKs serve the same tools at `/mcp` and `/sse`, one for each transport.
    return host + re.sub(r"(/mcp|/sse)+$", "/mcp", f"/{path.rstrip('/')}")
