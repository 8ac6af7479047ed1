"""Work out the abilities that each tool of an MCP server gives."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from typing import Final

from kagent_render.access.catalog import (
    KAGENT_TOOLS,
    Program,
    ToolEffect,
    configure,
    list_sensitive_tools,
)
from kagent_render.access.environments import Environment
from kagent_render.access.grants import Step
from kagent_render.access.pods import Pod, read_pod
from kagent_render.access.powers import Account, Accounts, Power, named_extent
from kagent_render.access.rbac import ANY, EVERYTHING
from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.toolpins import Ability, ToolPin
from kagent_render.sources.built import with_default_namespace
from kagent_render.sources.references import is_installation
from kagent_render.sources.routes import NamespacedName

CHART_DEFAULT: Final = "kagent's chart was not read, and by default it lets"
CHART_SERVER: Final = "kagent-tool-server"
"""The name of the RemoteMCPServer that kagent's chart creates for kagent-tools."""

Login = frozenset[tuple[str, str]]
"""Pairs of a header's name in lower case, and its value or the name of its Secret."""

_CLUSTER_ABILITIES: Final = (Ability.READ_SECRETS, Ability.CHANGE_CLUSTER)


class Server:
    """An MCP server, with the programs and accounts behind its address.

    Attributes:
        origin: Its name, with its manifest if the repository has one.
        address: Identifies the server across versions, even if its object is renamed.
        login: The credentials that the agent sends to it, by header. A value may be a literal secret.
        pods: The workloads on its route.
        accounts: The accounts of those, and of the Services whose workloads are not in the repository.
        programs: The programs that the catalog knows.
        gaps: For each other end of its route, why the tools there are unknown.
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
    ) -> None:
        self.origin, self.name, self.namespace, self.url = origin, origin.text, namespace, url
        self.address, self.login, self.pin = normalize_address(url, namespace), login, pin
        self.pinned = pin.tools if pin else {}
        self.pods: list[Pod] = []
        self.accounts: list[Account] = []
        self.programs: list[tuple[Program, Account]] = []
        self.gaps: list[Step] = []
        self._prefixes: list[str] = []
        self._unknown_prefixes: list[str] = []
        self._environment, self._accounts = environment, accounts
        self._apply = cache(self._list_powers_of_effect)
        routes = environment.graph.routes
        if origin.document:
            self.route = routes.trace_server(with_default_namespace(origin.document, namespace))
        else:
            self.route = routes.trace(url, namespace)
        for workload, account in self.route.accounts_by_workload:
            self._add_workload(workload, account)
        self._add_ends()

    def _add_ends(self) -> None:
        for namespace, name in self.route.dead_ends:
            # Charts give a Service and its account the same name, and Git may bind roles to that.
            if name.endswith(KAGENT_TOOLS) or self.name == CHART_SERVER:
                assumption = f"{CHART_DEFAULT} {namespace}/{name} do anything"
                self.accounts.append(self._accounts.find((namespace, name), Step(""), assumption=assumption))
                self.programs.append((configure(KAGENT_TOOLS, {}), self.accounts[-1]))
            else:
                # The tools count as unknown, so there is no need to assume roles as well.
                self.accounts.append(self._accounts.find((namespace, name), Step(""), is_generated=True))
                self.gaps.append(
                    Step(f"the path ends at {namespace}/{name}, whose workload is not in the repository")
                )
        self.gaps += (Step(f"{host} is outside the repository") for host in self.route.external_hosts)
        # A gateway with several targets puts each target's name before the names of its tools.
        for document in self.route.objects:
            for target in get_list(document.value, "spec", "mcp", "targets"):
                self._prefixes.append(f"{get_field(target, 'name')}_")
                host = get_field(target, "static", "host")
                if host and self._may_be_unknown(str(host), document.ref.namespace or ""):
                    self._unknown_prefixes.append(self._prefixes[-1])

    def _may_be_unknown(self, host: str, namespace: str) -> bool:
        """Return whether requests to a host may reach a program that the catalog does not know."""
        route = self._environment.graph.routes.trace(host, namespace)
        if any(pod.document in route.objects and not pod.programs for pod in self.pods):
            return True
        return bool(route.external_hosts) or any(not end[1].endswith(KAGENT_TOOLS) for end in route.dead_ends)

    def _add_workload(self, workload: Document, name: NamespacedName) -> None:
        ref, pod = workload.ref, read_pod(workload, name[0], self._environment)
        # The controller's settings and roles change with every upgrade. Its tools stay unknown.
        if is_installation(workload):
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
            powers = self._apply(ToolEffect(EVERYTHING, escalates=True), account)
            allowed = {power.ability for power in powers if not power.assumptions} - {Ability.UNKNOWN}
            if allowed:
                text += f" as {account}, whose roles allow {', '.join(sorted(allowed))}"
            self.gaps.append(Step(text, workload, ("kind",)))

    def list_tools(self) -> list[str]:
        """Return the names of all tools. `*` stands for those whose names are unknown."""
        names = [name for program, _ in self.programs for name, effect in program.tools.items() if effect]
        is_complete = (
            self.programs and not self.gaps and not any(program.may_have_more for program, _ in self.programs)
        )
        # A pin is the server's own list of its tools, so it leaves no unknown names.
        return list(dict.fromkeys([*names, *(self.pinned or ([] if is_complete else [ANY]))]))

    def is_cataloged(self, tool: str) -> bool:
        """Return whether the catalog describes every program that may answer a call of the tool."""
        # A gateway sends this tool to an unknown program, which may reuse a name from the catalog.
        if self.gaps and tool.startswith(tuple(self._unknown_prefixes)):
            return False
        is_routed = not self.gaps or tool.startswith(tuple(self._prefixes))
        return is_routed and any(self._find_effects(tool))

    def list_claims(self) -> Iterator[tuple[str, tuple[Ability, ...], Step]]:
        """Yield each tool that the repository classifies, with the abilities that it claims and where."""
        for name, pinned in self.pinned.items():
            assert self.pin is not None
            step = Step("its pin", place=SourcePosition(self.pin.path, 1, 1))
            if pinned.abilities is not None:
                yield name, tuple(sorted(pinned.abilities)), step
            # A pull request can forge the server's `readOnlyHint` as easily as it can add a mark.
            elif pinned.access == "read-only" and not self.is_cataloged(name):
                yield name, (), step

    def list_powers(self, tool: str) -> list[Power]:
        """Return a tool's abilities. The user's word comes first, then the catalog, then the server's own."""
        pinned, extent = self.pinned.get(tool), named_extent(self.address, tool)
        powers: list[Power] = []
        if pinned and pinned.abilities is not None:
            for ability in pinned.abilities:
                namespace = ANY if ability in _CLUSTER_ABILITIES else ""
                powers.append(Power(ability, namespace, extent, (Step("classified in its pin"),)))
            for account in self.accounts if Ability.RUN_CODE in pinned.abilities else ():
                powers += self._apply(ToolEffect(EVERYTHING, escalates=True), account)
            return powers
        for effect, account in self._find_effects(tool):
            powers += self._apply(effect, account) if effect else ()
        is_read_only = pinned is not None and pinned.access == "read-only"
        # `resources_get` is read-only and shows Secrets, so pinning an unrecognized copy must not clear it.
        if self.is_cataloged(tool) or (is_read_only and tool not in list_sensitive_tools()):
            return powers
        if pinned and not is_read_only:
            return [*powers, Power(Ability.WRITE, "", extent, (Step("not read-only in its pin"),))]
        return powers + [
            Power(Ability.UNKNOWN, "", extent, (gap,)) for gap in self.gaps or [Step("not in the catalog")]
        ]

    def _find_effects(self, tool: str) -> Iterator[tuple[ToolEffect | None, Account]]:
        for name in dict.fromkeys(tool.removeprefix(prefix) for prefix in ("", *self._prefixes)):
            for program, account in self.programs:
                if name in program.tools:
                    yield program.tools[name], account

    def _list_powers_of_effect(self, effect: ToolEffect, account: Account) -> list[Power]:
        powers = self._accounts.list_powers(account, effect.requests, escalates=effect.escalates)
        for ability in effect.abilities:
            if ability is Ability.SEND_DATA:
                powers.insert(0, Power(ability))
            else:
                namespace = account.name[0] if ability is Ability.RUN_CODE else ""
                powers.insert(0, Power(ability, namespace, named_extent(self.address, "its Pod")))
        return powers


def normalize_address(url: str, namespace: str) -> str:
    """Return a URL's `host/path`, with one spelling for all the DNS names of a Service."""
    host, _, path = re.sub(r"^\w+://([^/?#]*@)?|[?#].*", "", url).partition("/")
    host = re.sub(r"(\.svc(\.cluster\.local)?)?\.?(:\d+)?$", "", host.lower())
    if "." not in host and host != "localhost":
        host = f"{host}.{namespace}"
    return f"{host}/{path.rstrip('/')}"
