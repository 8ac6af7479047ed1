"""Collect the settings that may keep callers away from a Service, so that the gate notices if one is lost.

Deleting the `auth-url` annotation from an Ingress adds no new host or path, but opens the agent behind it to
everyone. There are too many proxies for us to understand all such settings. So we record each one that may
matter as a `Restriction`, and the rule `exposure` fails if a restriction is changed or removed.

Adding a restriction passes. That would be wrong for a list of allowed callers, where another entry lets more
people in, so we combine the entries of such a list into one restriction, which may only become shorter.
`grants.py` does that comparison.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests.objects import (
    get_field,
    get_list,
    walk_fields,
    walk_keys_and_strings,
)
from kagent_review.access.checks import (
    ADDRESS_ANNOTATION,
    is_dry_run,
    read_mesh_switches,
)
from kagent_review.access.environments import Environment
from kagent_review.access.pods import Pod, Setting, read_pod
from kagent_review.access.steps import Restriction, Step, freeze, step_at
from kagent_review.inventory.links.references import is_agent
from kagent_review.inventory.links.routes import (
    LOGIN_PROXY,
    MESH_ROOT,
    describe_pods,
    list_programs,
    pod_template,
)

_RESTRICTION_NAME: Final = re.compile(
    r"(?i)(?<!o)auth|oidc|jwt|whitelist|(?<!cors-)allow|deny|source-?range|cidr|middleware|plugins"
    r"|snippet|internal|scheme|github.(org|team|user)|gatewayClass"
    r"|load-balancer-type|backend-config|security-group|email.domain|provider|trusted|(google|gitlab|keycloak).group"
)
"""Matches the settings that may decide who gets in, such as `auth-url` or `--github-org`.

It leaves out the `oauth` in oauth2-proxy's own name, and annotations such as `cors-allow-origin`.
"""
_ALLOWED_ADDRESSES: Final = re.compile(f"loadBalancerSourceRanges|annotation .*/{ADDRESS_ANNOTATION}")
"""Matches the settings that list the addresses of allowed callers. An empty list admits everyone."""
_BYPASS: Final = re.compile(
    r"(?is)[^=]*(skip.auth|trusted.ip|satisfy|enable-global-auth|funnel).*|.*=internet-facing"
)
"""Matches `NAME=VALUE` for the settings that let more callers in, such as `--skip-auth-route=^/api`."""
_ADMISSION: Final = re.compile(r"(?i)email.domain|emails.file|jwt|audience|htpasswd|insecure|github.user")
"""Matches the options of a login proxy that each admit more users, such as `--email-domain`."""
_ROUTINE_FEATURE: Final = re.compile(
    r"(?i)target(Ref|Selector)s?|selector|timeouts?|retry|tracing|accessLog|telemetry|rateLimit|buffer(ing)?"
    r"|compress(ion)?|tcpKeepalive|healthCheck|connection|loadBalancer|circuitBreaker"
)
"""Matches the fields of a policy that do not decide who may call what, such as `timeout`."""
_FEATURE_GROUPS: Final = ("traffic", "backend", "frontend", "mcp", "policies")
"""The fields of a policy that only group other features."""
_ISTIO: Final = "security.istio.io"
_NOBODY: Final = "nobody"
"""Keeps a list of allowed callers from being empty, which would admit everyone."""


def read_restrictions(
    environment: Environment, hops: Sequence[Document], guesses: Sequence[Document] = ()
) -> frozenset[Restriction]:
    """Return what may restrict a request.

    Args:
        environment: The cluster, whose policies are searched.
        hops: The objects that the request passes, such as a Gateway, a route, a Service and a Deployment.
        guesses: Further policies that may apply, although we cannot link them to any of those objects.
    """
    restrictions: set[Restriction] = set()
    for hop in dict.fromkeys(hops):
        restrictions.update(_read_settings(hop, environment), _list_features(hop, ("spec", "policies")))
    for group, policies in _group_policies(environment, hops, guesses):
        for restriction in _read_policies([policy for policy in policies if not is_dry_run(policy)]):
            # An equal policy on another Gateway, or for other Pods, does not replace this one.
            restrictions.add(replace(restriction, value=(group, restriction.value)))
    return frozenset(_merge_allow_lists(restrictions))


def _read_settings(hop: Document, environment: Environment) -> Iterator[Restriction]:
    """Yield the restrictions among an object's own annotations and options."""
    settings = list(_list_settings(hop, environment))
    # Adding `--email-domain` to a login proxy admits more users, so such options form one allow list.
    if settings and pod_template(hop):
        admitted = sorted(f"{name}={value}" for name, value, _ in settings if _ADMISSION.search(name))
        step = settings[0].step._replace(text=f"the list of users of {settings[0].step.text}")
        yield Restriction("admitted", step, freeze([_NOBODY, *admitted]))
    for name, value, step in settings:
        # We show an annotation without its prefix, such as `nginx.ingress.kubernetes.io/`.
        shown = step._replace(text=f"{re.sub(r'[^ ]*/', '', name)} of {step.text}")
        if _ALLOWED_ADDRESSES.fullmatch(name):
            # A route can have two Gateways, and the short list of one does not guard the other.
            gateway = hop.ref.name if hop.ref.kind == "Gateway" else ""
            # The value is `10.0.0.0/8, 192.0.2.0/24`, or the same as a JSON list.
            if addresses := re.findall(r'[^\s,"\[\]]+', value):
                yield Restriction((name, gateway), shown, freeze(addresses))
        elif _RESTRICTION_NAME.search(name) and not _BYPASS.fullmatch(f"{name}={value}"):
            # Each middleware in a list is a restriction of its own, so that adding one loses nothing.
            parts = value.split(",") if name.endswith(("middlewares", "plugins")) else [value]
            yield from (Restriction((name, part.strip()), shown) for part in parts)


def list_bypasses(chain: Iterable[Document], environment: Environment) -> Iterator[tuple[Document, Setting]]:
    """Yield the settings that let callers past a check, such as `--skip-auth-route`, with their objects."""
    for document in chain:
        for setting in _list_settings(document, environment):
            if _BYPASS.fullmatch(f"{setting.name}={setting.value}"):
                yield document, setting


def list_rule_restrictions(route: Document, rule: object) -> Iterator[Restriction]:
    """Yield what restricts only one rule of a route: its filters, its conditions and its listeners."""
    step = step_at(route, "spec")
    filters = list(get_list(rule, "middlewares"))  # Traefik
    for entry in get_list(rule, "filters"):  # Gateway API
        filters += filter(None, [get_field(entry, "extensionRef"), get_field(entry, "externalAuth")])
    for entry in filters:
        name = get_field(entry, "name") or "externalAuth"
        yield Restriction(freeze(entry), step._replace(text=f"the filter {name}"))
    # A rule may match only some callers, as Traefik's ClientIP(`10.0.0.0/8`) does.
    condition = get_field(rule, "match")
    if any("ClientIP" in text or "Header" in text for text in walk_keys_and_strings(condition)):
        yield Restriction(freeze(condition), step._replace(text=f"the match of {step.text}"))
    # A route that names no listener is served by all of them.
    listeners = [get_field(parent, "sectionName") for parent in get_list(route.value, "spec", "parentRefs")]
    if listeners and all(listeners):
        yield Restriction(frozenset(map(str, listeners)), step._replace(text=f"the listener of {step.text}"))


def _list_settings(document: Document, environment: Environment) -> Iterator[Setting]:
    """Yield the annotations of a route or Service, or the options of a login proxy."""
    if is_agent(document):
        return
    if not pod_template(document):
        yield from _list_route_settings(document)
    elif any(map(LOGIN_PROXY.search, list_programs(document))):
        yield from _list_proxy_settings(read_pod(document, document.ref.namespace or "", environment))


def _list_route_settings(document: Document) -> Iterator[Setting]:
    at: FieldPath
    # A Gateway passes the annotations in `spec.infrastructure` on to its load balancer.
    for at in (("metadata", "annotations"), ("spec", "infrastructure", "annotations")):
        for key, value in as_mapping(get_field(document.value, *at)).items():
            yield Setting(f"annotation {key}", str(value), step_at(document, *at, key))
    # Contour's HTTPProxy keeps its settings in `spec.virtualhost`.
    for at in (("spec",), ("spec", "virtualhost")):
        for key, value in as_mapping(get_field(document.value, *at)).items():
            if key in ("loadBalancerSourceRanges", "gatewayClassName", "authorization", "ipAllowPolicy"):
                yield Setting(key, freeze(value), step_at(document, *at, key))


def _list_proxy_settings(pod: Pod) -> Iterator[Setting]:
    # The proxy itself is a restriction, which a route loses if it goes around the proxy.
    yield Setting("the authentication", "", pod.step())
    for container in pod.containers:
        yield from pod.list_settings(container)
        # We know only oauth2-proxy's options. Any option of another proxy may decide who gets in.
        image = str(container.spec.get("image"))
        if LOGIN_PROXY.search(image) and not re.search("oauth2[-_]proxy", image):
            values = {name: value for name, value, _ in pod.list_settings(container)}
            yield Setting("the authentication", freeze(values), pod.step())
    for setting in pod.list_configuration():
        # oauth2-proxy's configuration file has lines such as `email_domains = ["example.com"]`.
        options = re.findall(r"(?m)^(\w+) *= *(\[[^\]]*\]|.*)", setting.value)
        yield from [Setting(name, value, setting.step) for name, value in options] or [setting]


def _group_policies(
    environment: Environment, hops: Sequence[Document], guesses: Sequence[Document]
) -> Iterator[tuple[str, list[Document]]]:
    """Yield each set of policies that may act together, with a name by which it is compared."""
    # A policy that a kustomization leaves out protects nothing that is deployed.
    ignored = environment.unlisted if environment.assumed.isdisjoint(hops) else set()
    guesses = [policy for policy in guesses if policy not in ignored]
    yield "Pods", guesses
    for policy in guesses:
        yield freeze(get_field(policy.value, "spec", "selector")), [policy]
    for hop in dict.fromkeys(hops):
        policies = [policy for policy in environment.graph.list_restrictions(hop) if policy not in ignored]
        name = f"Gateway {hop.ref.name}" if hop.ref.kind == "Gateway" else hop.ref.kind
        name = "Pods" if describe_pods(hop) else name
        # Taking Pods out of the mesh turns off their policies. It changes the name, so they count as lost.
        if policies and (switches := read_mesh_switches(hop)):
            name += freeze(switches)
        yield name, policies
        # An example in `docs/`, or another application's policy, must not make up for a weaker real one.
        deployed = environment.list_dependable(policies, hop)
        yield f"{name} for certain", [policy for policy in deployed if policy.ref.namespace]


def _read_policies(policies: Sequence[Document]) -> Iterator[Restriction]:
    """Yield the restrictions of one group. Some of Istio's policies only have a meaning together.

    See https://istio.io/latest/docs/concepts/security/.
    """
    allowing, peers = [], []
    for policy in policies:
        spec, kind = as_mapping(policy.value.get("spec")), (policy.ref.group, policy.ref.kind)
        if kind == (_ISTIO, "PeerAuthentication"):
            peers.append(policy)
        elif kind == (_ISTIO, "AuthorizationPolicy") and spec.get("action") in (None, "ALLOW"):
            allowing.append(policy)
        else:
            yield from _list_features(policy, ("spec",))
    # A request needs any one rule of any ALLOW policy, so a policy without rules admits nobody.
    if allowing:
        rules = [rule for policy in allowing for rule in get_list(policy.value, "spec", "rules")]
        names = ", ".join(sorted({str(policy.ref.name) for policy in allowing}))
        step = Step(f"rules of AuthorizationPolicy {names}", allowing[-1], ("spec", "rules"))
        sections = frozenset(name for policy in allowing for name in _list_sections(policy))
        yield Restriction(("rules", sections), step, freeze([_NOBODY, *sorted(rules, key=freeze)]))
    yield from _read_mutual_tls(sorted(peers, key=_rank_scope))


def _read_mutual_tls(policies: Sequence[Document]) -> Iterator[Restriction]:
    """Yield where callers need a certificate. The last policy that sets a mode decides."""
    modes: dict[str, object] = {}
    for policy in policies:
        by_port = as_mapping(get_field(policy.value, "spec", "portLevelMtls"))
        for port, setting in {"*": get_field(policy.value, "spec", "mtls"), **by_port}.items():
            if get_field(setting, "mode") not in (None, "UNSET"):
                modes[port] = get_field(setting, "mode")
    open_ports = [port for port, mode in modes.items() if mode != "STRICT"]
    exceptions = freeze([_NOBODY, *open_ports])
    for port in modes.keys() - open_ports:
        yield Restriction(("mtls", port), Step("mutual TLS", policies[-1], ("spec",)), exceptions)


def _rank_scope(policy: Document) -> tuple[bool, bool]:
    """Sort a policy for the mesh before one for a namespace, and that before one for some Pods."""
    return policy.ref.namespace != MESH_ROOT, bool(get_field(policy.value, "spec", "selector"))


def _list_sections(policy: Document) -> list[str]:
    """Name the rules, ports or listeners of its target that a policy is limited to. The others are open."""
    return sorted(text for at, text in walk_fields(policy.value) if at[-1] == "sectionName")


def _list_features(policy: Document, at: tuple[str, ...]) -> Iterator[Restriction]:
    """Yield a restriction for each feature of a policy, so that adding a feature changes no other."""
    sections = _list_sections(policy)
    for key, value in as_mapping(get_field(policy.value, *at)).items():
        if key in _FEATURE_GROUPS:
            yield from _list_features(policy, (*at, key))
        elif not _ROUTINE_FEATURE.fullmatch(key):
            step = Step(f"{key} of {policy.ref.kind} {policy.ref.name}", policy, (*at, key))
            if key in ("ipAllowList", "ipWhiteList"):  # Traefik's
                options = {**as_mapping(value), "sourceRange": None}
                yield Restriction((key, freeze(options)), step, freeze(get_field(value, "sourceRange")))
            else:
                yield Restriction((key, freeze([value, sections])), step)


def _merge_allow_lists(restrictions: Iterable[Restriction]) -> Iterator[Restriction]:
    """Turn all lists of what is allowed into one restriction. A second list lets more through."""
    allow_lists = []
    for restriction in restrictions:
        policy, at = restriction.step.document, restriction.step.field
        assert policy is not None
        action = get_field(policy.value, *at, "action") or get_field(policy.value, "spec", "action")
        is_list = at[-1] in ("authorization", "rules", "rbac") and str(action or "allow").lower() == "allow"
        if is_list and policy.ref.group != _ISTIO:  # `_read_policies` has combined Istio's.
            allow_lists.append(restriction)
        else:
            yield restriction
    # Several lists may be at different hops, so only a single one can be shown to be shorter.
    if len(allow_lists) == 1:
        yield from allow_lists
    elif allow_lists:
        shown = min(allow_lists, key=lambda restriction: str(restriction.step))
        yield Restriction(frozenset(allow_lists), shown.step)
