"""Work out the abilities that each tool of an MCP server gives."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import cache, partial
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.toolpins import Ability, ToolPin
from kagent_render.review.access.catalog import (
    KAGENT_TOOLS,
    Program,
    ToolEffect,
    configure,
    list_sensitive_tools,
    recognize,
)
from kagent_render.review.access.powers import Account, Cluster, Power, Step, named_extent
from kagent_render.review.access.rbac import ANY, EVERYTHING
from kagent_render.sources.routes import NamespacedName, Route, Routes, pod_template

CHART_DEFAULT: Final = "kagent's chart was not read, and by default it lets kagent-tools do anything"
CHART_SERVER: Final = "kagent-tool-server"
"""The name of the RemoteMCPServer that kagent's chart creates for kagent-tools."""

_CLUSTER_ABILITIES: Final = (Ability.READ_SECRETS, Ability.CHANGE_CLUSTER)


class Server:
    """An MCP server, with the programs and accounts behind its address. Call `add_route` before using it.

    Attributes:
        address: Identifies the server across versions, even if its object is renamed.
        accounts: The accounts of all its workloads.
        programs: The workloads that the catalog knows.
        gaps: For each other end of its route, why the tools there are unknown.
        dead_ends: The Services at which its route ends early.
        urls: Its URL in each environment.
    """

    def __init__(self, name: str, address: str, pin: ToolPin | None, cluster: Cluster) -> None:
        self.name = name
        self.address = address
        self.pinned = pin.tools if pin else {}
        self.accounts: list[Account] = []
        self.programs: list[tuple[Program, Account]] = []
        self.gaps: list[Step] = []
        self.dead_ends: list[str] = []
        self.urls: list[str] = []
        self._prefixes: list[str] = []
        self._unknown_prefixes: list[str] = []
        self._cluster = cluster
        self._apply = cache(self._list_powers_of_effect)

    def add_route(self, route: Route, routes: Routes, *, sends_token: bool) -> None:
        """Record what a route leads to. Set `sends_token` if the agent sends an Authorization header."""
        for workload, account in route.accounts_by_workload:
            programs = recognize(
                pod_template(workload).get("spec"), partial(routes.find, account[0], "ConfigMap")
            )
            self._add_workload(workload, account, programs, sends_token)
        for namespace, name in route.dead_ends:
            self.dead_ends.append(f"{namespace}/{name}")
            # Charts give a Service and its account the same name, and Git may bind roles to that.
            if name.endswith(KAGENT_TOOLS) or self.name == CHART_SERVER:
                self.accounts.append(self._cluster.find_account((namespace, name), assumption=CHART_DEFAULT))
                self.programs.append((configure(KAGENT_TOOLS, {}), self.accounts[-1]))
            else:
                # The tools count as unknown, so there is no need to assume roles as well.
                self.accounts.append(self._cluster.find_account((namespace, name), is_generated=True))
                self.gaps.append(
                    Step(f"the path ends at {namespace}/{name}, whose workload is not in the repository")
                )
        self.gaps += (Step(f"{host} is outside the repository") for host in route.external_hosts)
        # A gateway with several targets puts each target's name before the names of its tools.
        for document in route.objects:
            for target in get_list(document.value, "spec", "mcp", "targets"):
                self._prefixes.append(f"{get_field(target, 'name')}_")
                host = get_field(target, "static", "host")
                if host and _has_gap(routes.trace(str(host), document.ref.namespace or ""), routes):
                    self._unknown_prefixes.append(self._prefixes[-1])

    def _add_workload(
        self, workload: Document, name: NamespacedName, programs: Sequence[Program], sends_token: bool
    ) -> None:
        ref = workload.ref
        has_other_login = any(
            program.has_other_login or (program.accepts_tokens and sends_token) for program in programs
        )
        account = self._cluster.find_account(
            name,
            # The server's operator creates an account with one of these names.
            is_generated=ref.kind == "MCPServer" and name[1] in (ref.name, f"{ref.name}-sa"),
            assumption="the server uses a kubeconfig or the caller's token" if has_other_login else "",
        )
        self.accounts.append(Account(name, account.grants, workload.entrypoint or workload.path))
        self.programs += ((program, account) for program in programs)
        if not programs:
            text = f"{ref.kind} {ref.name} runs an unknown program"
            powers = self._apply(ToolEffect(EVERYTHING, escalates=True), account)
            if allowed := sorted({power.ability for power in powers if not power.assumption}):
                text += f" as {account}, whose roles allow {', '.join(allowed)}"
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

    def list_claims(self) -> set[tuple[str, str]]:
        """Return (address, tool) for each tool that its pin calls read-only."""
        names = [name for name, pinned in self.pinned.items() if pinned.access == "read-only"]
        return {(address, name) for address in self.address.split() for name in names}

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
        powers = self._cluster.list_powers(account, effect.requests, escalates=effect.escalates)
        for ability in effect.abilities:
            if ability is Ability.SEND_DATA:
                powers.insert(0, Power(ability))
            else:
                namespace = account.name[0] if ability is Ability.RUN_CODE else ""
                powers.insert(0, Power(ability, namespace, named_extent(self.address, "its Pod")))
        return powers


def _has_gap(route: Route, routes: Routes) -> bool:
    """Return whether a route may end at a program that the catalog does not know."""
    for workload, account in route.accounts_by_workload:
        if not recognize(pod_template(workload).get("spec"), partial(routes.find, account[0], "ConfigMap")):
            return True
    return bool(route.external_hosts) or any(not name.endswith(KAGENT_TOOLS) for _, name in route.dead_ends)


def normalize_address(url: str, namespace: str) -> str:
    """Return a URL's `host/path`, with one spelling for all the DNS names of a Service."""
    host, _, path = re.sub(r"^\w+://([^/?#]*@)?|[?#].*", "", url).partition("/")
    host = re.sub(r"(\.svc(\.cluster\.local)?)?\.?(:\d+)?$", "", host.lower())
    return f"{host if '.' in host else f'{host}.{namespace}'}/{path.rstrip('/')}"
