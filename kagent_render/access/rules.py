"""The nine rules of `--fail-on risk`. Each lists the grants of one kind that an agent has in one commit.

No rule sees the other commit, or what another rule found. `RULES`, at the end, is the whole table: a setting
that yields no grant here passes the gate. The docstrings of its functions become docs/reference/risk.md.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Final, ParamSpec, TypeVar, cast

from kagent_render.access.catalog import load_catalog
from kagent_render.access.checks import format_checks
from kagent_render.access.entrances import list_entrances, read_guards, read_installation, simplify_name
from kagent_render.access.environments import Environment, read_destination
from kagent_render.access.grants import Grant
from kagent_render.access.hidden import list_hidden_runs, reveal
from kagent_render.access.known_fields import list_unknown_fields, read_unknown_fields
from kagent_render.access.pods import Pod, SecretUse, Setting, list_secrets, read_pod
from kagent_render.access.powers import Account, describe_role, list_direct_powers, named_extent
from kagent_render.access.profiles import SANDBOXED_SHELL, Connection, Profile, ToolPower, read_connection
from kagent_render.access.rbac import ANY, EVERYTHING
from kagent_render.access.report import format_permissions
from kagent_render.access.servers import Server, normalize_address
from kagent_render.access.steps import MAY_NOT_BE_DEPLOYED, NOT_IN_USE, Guard, Step, freeze, step_at
from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import redact_url
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests import v0
from kagent_render.manifests.display import HIDDEN, hide_values
from kagent_render.manifests.objects import (
    get_field,
    get_list,
    image_repository,
    walk_fields,
    walk_strings,
)
from kagent_render.manifests.providers import PROVIDERS
from kagent_render.manifests.toolpins import Ability
from kagent_render.sources.kinds import HelmSource, Source
from kagent_render.sources.references import is_agent, is_installation
from kagent_render.sources.routes import find_addresses, matches_selector, pod_template
from kagent_render.sources.substitution import list_variables

_P = ParamSpec("_P")
_T = TypeVar("_T")

CONVERSATIONS: Final = "the conversations"
_KAGENT_IMAGE: Final = re.compile(r"(ghcr\.io|cr\.kagent\.dev)(/kagent-dev/.*)?|kagent-dev/kagent/.*")
"""kagent's own images. Its users trust them already, and their names change between its releases."""
_SERVICE_URL: Final = re.compile(r"(\w+://)?[\w.-]+\.svc(\.cluster\.local)?\.?(:\d+)?(/|$)")
_LOGGING: Final = re.compile(
    r"(?i).*[ _.-](log([-_.]?(level|format|json)\w*)?|logging|otel_\w+|tracing|tz|(python)?unbuffered)"
)
"""Matches the names of the settings for logs and traces."""
_VERBOSITY: Final = re.compile(r"(?i).*[ _-](debug|verbose|verbosity)")
_LOG_VALUE: Final = re.compile(
    r"(?i)(trace|debug|info|warn(ing)?|error|fatal|json|text|console|logfmt|true|false|\d|\S*\*)( |$)"
)
_READ_ONLY: Final = re.compile(r"(?i)(?!.*(no|disable|skip)[-_]).*read[-_]?only(_mode)?")
"""Matches the name of the usual switch for a server's write tools."""
_CLOUD_IDENTITY: Final = re.compile(
    r".*/role-arn|iam\..*|azure\.workload\.identity/.*|vault\.hashicorp\.com/(role|agent-inject-secret.*)"
)
_RESTRICTIONS: Final = {
    "runAsNonRoot": True,
    "readOnlyRootFilesystem": True,
    "allowPrivilegeEscalation": False,
}
"""The fields of a `securityContext` that take away what a container has by default."""


def _shared(find: Callable[_P, Iterable[_T]]) -> Callable[_P, Sequence[_T]]:
    """Cache what a generator yields, because many agents share one model, server or Harness."""
    cached = lru_cache(maxsize=4096)(lambda *args, **kwargs: tuple(find(*args, **kwargs)))
    return cast("Callable[_P, Sequence[_T]]", cached)


# ability


def _list_abilities(profile: Profile) -> Iterator[Grant]:
    """Grant an ability that needs no approval, with its verbs, resources and namespaces.

    `write` and `unknown` are granted for one tool, server and login. Writing a custom resource is `unknown`.
    A shell in its own sandbox is not a grant, but what it reaches is.

    A cataloged Kubernetes tool grants the requests that its server's roles allow, so it passes if the agent's
    other tools can make them already. If a server's options select other toolsets, its writing tools are new.
    """
    # `Server.list_powers` combines `catalog.toml` with the server's options and roles. Each tool has its own
    # verbs, so a shell, which can also delete, exceeds a tool that applies manifests.
    for tool_power in profile.list_tool_powers():
        tool, power = tool_power
        if not tool.needs_approval and power.extent != SANDBOXED_SHELL.extent:
            yield grant_ability(tool_power)
    # Deleting a sub-agent leaves its name behind, and that gives the caller nothing new.
    for extent in profile.sub_agents:
        yield Grant((Ability.UNKNOWN, extent), "", "", (), is_per_agent=True, is_only_guards=True)


def grant_ability(tool_power: ToolPower) -> Grant:
    """Return the grant for one ability of one tool, whether or not it needs approval."""
    tool, power = tool_power
    login: Hashable = tool.server.login if tool.server else frozenset()
    if power.ability is Ability.UNKNOWN and not (tool.name or power.bound):
        login = power.extent  # This is a whole sub-agent or image.
    # Pinning a server turns `unknown` into `write`, and gives the agent nothing.
    ability = Ability.UNKNOWN if power.ability is Ability.WRITE else power.ability
    # Unless a role in Git limits the tool, its login does, and nothing says which of two is stronger.
    is_limited_by_login = power.bound is None and power.extent != EVERYTHING
    assumptions: set[Hashable] = set(power.assumptions)
    if power.bound and not power.bound.binding:
        assumptions.add(login)
    return Grant(
        (ability, login if is_limited_by_login else None),
        "",
        "",
        (tool.origin, *power.via),
        power.namespace,
        power.extent,
        frozenset([Guard("approval", Step("approval"))] if tool.needs_approval else ()),
        frozenset(assumptions),
        is_indirect=power.is_indirect or tool.is_bypass,
        is_per_agent=True,
        tool_power=tool_power,
    )


# egress


def _list_egress(profile: Profile) -> Iterator[Grant]:
    """Grant a host that a shell or an unknown program may reach, with the login that it has there.

    These are the hosts in an EgressPolicy or `allowedDomains`, and those in the program's own variables.
    """
    if not profile.runs_any_code:
        return
    for connection in (*profile.hosts, *(found for pod in profile.pods for found in _list_addresses(pod))):
        host, path = _name_host(connection), (connection.step,)
        scope = ANY if connection.url == ANY else host
        yield Grant("host", "", f"can now reach {host}", path, scope, is_per_agent=True)
        for login in connection.login:
            yield Grant((host, login), "", f"can now log in to {host}", path, is_per_agent=True)


def _name_host(connection: Connection) -> str:
    """Return a URL's host, with its port unless that is standard. Another port can be another program."""
    if connection.url == ANY:
        return "any host"
    host = normalize_address(connection.url, connection.namespace).partition("/")[0]
    port = re.match(r"(?:\w+://)?[^/?#]*:(\d+)(?:[/?#]|$)", connection.url)
    return f"{host}:{port[1]}" if port and port[1] not in ("80", "443") else host


@_shared
def _list_addresses(pod: Pod) -> Iterator[Connection]:
    """Yield the addresses outside the Pod that its variables, arguments and configuration hold."""
    settings = [setting for container in pod.containers for setting in pod.list_settings(container)]
    for name, value, step in (*settings, *pod.list_configuration(), *pod.list_secret_templates()):
        # The traces of an agent hold its conversations, whereas those of a server are only logging.
        if name.upper().endswith("NO_PROXY") or (pod_template(pod.document) and _LOGGING.fullmatch(name)):
            continue
        addresses = find_addresses(value)
        if re.search(r"(?i)(host|proxy|endpoint|url|addr(ess)?)$", name):
            addresses = addresses or re.findall(r"^[\w-]+\.[\w.:-]+", value)
        for address in addresses:
            if not _is_own_address(address, pod):
                yield Connection(address, pod.namespace, step)


def _is_own_address(address: str, pod: Pod) -> bool:
    """Return whether an address leads only to the Pod itself, as those in `--allowed-hosts` do."""
    if re.match(r"(\w+://)?(localhost|127\.0\.0\.1|0\.0\.0\.0|/)([:/]|$)", address):
        return True
    route = pod.environment.graph.routes.trace(address, pod.namespace)
    return [hop for hop in route.objects if hop.ref.kind != "Service"] == [pod.document]


# credential


def _list_credentials(profile: Profile) -> Iterator[Grant]:
    """Grant a Secret, a token or the conversations, and the place that gets it: a host, a Pod or a prompt.

    Plain HTTP and weakened TLS, as with the controller's `*_INSECURE` switches, are other places. So is an
    address in a Pod's variables or an ExternalSecret's template, and the collector of kagent's traces.
    A Secret's origin in a secret store is granted with it, whereas its value may be rotated.
    """
    environment = profile.environment
    for connection in (*profile.hosts, *profile.skills):
        yield from _send(connection, environment)
    for _, connection in profile.bindings:
        yield from _send(connection, environment)
        # The arguments and results of tools deserve TLS even without a login, and on whichever port.
        url = re.sub(r"^(\w+://[^/]*):\d+(?=/|$)", r"\1", connection.url)
        for grant in _send(connection._replace(url=url, secrets=(), tokens=["each tool call"]), environment):
            yield replace(grant, is_only_guards=True)
    for server in profile.servers:
        yield from _list_server_credentials(server, environment)
    for document, namespace in profile.documents.items():
        if document.ref.kind in ("ModelConfig", "Memory"):
            yield from _list_model_credentials(document, namespace, environment)
    for step in profile.missing_models:
        place = f"ModelConfig {step.text}, which was not found"
        yield Grant(("model", step.text), CONVERSATIONS, "go to", (step,), target=place)
    for pod in profile.pods:
        yield from _list_pod_credentials(pod)
        # An agent's Pod has its conversations, and a proxy or a trace collector receives them.
        for connection in _list_addresses(pod):
            yield from _send(connection._replace(tokens=[CONVERSATIONS]), environment)
    yield from _list_installation_credentials(profile)
    for holder in filter(None, [profile.project.config, *(pod.document for pod in profile.pods)]):
        yield from _list_state_locations(holder)


@_shared
def _list_state_locations(holder: Document) -> Iterator[Grant]:
    # A snapshot holds a sandbox's memory, and the tools URL receives its messages to sub-agents.
    for at, text in walk_fields(holder.value):
        if at[-2:] in (("substrate", "snapshotLocation"), ("snapshotPolicy", "location"), ("tools", "url")):
            place = re.sub(r"(//[^/]*).*", r"\1", redact_url(text))
            yield Grant(("state", place), CONVERSATIONS, "go to", (step_at(holder, *at),), target=place)


def _list_installation_credentials(profile: Profile) -> Iterator[Grant]:
    for controller in filter(pod_template, filter(is_installation, profile.documents)):
        installation, namespace = read_installation(profile.environment), controller.ref.namespace or ""
        # The controller can send all calls between agents and tools through a proxy.
        receivers = installation.find("proxyurl")
        # It also copies its OpenTelemetry settings to every agent, whose traces hold the conversations.
        for collector, is_on in installation.list_collectors():
            route = profile.environment.graph.routes.trace(collector.value, namespace)
            # Without a switch, we cannot tell whether a collector is used, so only an outside one counts.
            if is_on or route.external_hosts:
                receivers.append(collector)
        for _, url, step in receivers:
            connection = Connection(url, namespace, step, tokens=[CONVERSATIONS])
            yield from _send(connection, profile.environment) if url else ()
        for name, value, step in installation.find("insecure"):
            # A variable, an argument and a key of its ConfigMap are the same switch.
            peer = re.sub("^(variable|argument)|insecure$", "", simplify_name(name))
            # The chart turns OpenTelemetry's switches on by default, and renames them in upgrades.
            if value.lower() not in ("", "false", "0") and not peer.startswith("otel"):
                yield Grant(peer, "kagent's controller", f"turns off verified TLS with {name}", (step,))
    # The agents of a chart that could not be built are unknown, but their Secrets may still be repointed.
    for source in {gap.source for gap in profile.gaps if gap.source and gap.grants}:
        for found in source.guess_secrets(profile.environment.graph):
            yield from _list_origins(
                SecretUse(found.ref.namespace or "", found.ref.name or "", ANY, step_at(found)),
                profile.environment,
            )


def _send(connection: Connection, environment: Environment) -> Iterator[Grant]:
    """Yield a grant for each credential of a connection, at each host that its requests reach."""
    step, host = connection.step, _name_host(connection)
    assert step.document is not None
    tls = as_mapping(get_field(step.document.value, *step.field, "tls"))
    guards = set()
    if not connection.url.lower().startswith("http://"):
        guards.add(Guard("tls", step._replace(text="HTTPS")))
        if not tls.get("disableVerify"):
            guards.add(Guard("verified", step._replace(text="certificate verification")))
    # A gateway or an ExternalName Service passes the requests on.
    route = environment.graph.routes.trace(connection.url, connection.namespace)
    hosts = [host, *(route.external_hosts if route.objects else ())]
    for hop in route.objects:
        hosts += (
            f"the provider {name}"
            for name in as_mapping(get_field(hop.value, "spec", "ai", "provider"))
            if name not in ("host", "port", "path")
        )
    if authority := tls.get("caCertSecretRef"):
        hosts.append(f"whoever {authority} certifies as {host}")
    path = (step, *(step_at(hop, "spec") for hop in route.objects if not pod_template(hop)))
    for place in hosts:
        # `ollama.ai` may be a Service in the namespace `ai`.
        shown = f"Service {host}" if place == host and _SERVICE_URL.match(connection.url) else place
        shown = connection.label if connection.label and place == host else shown
        for token in connection.tokens:
            verb = "go" if token == CONVERSATIONS else "goes"
            yield Grant((token, place), token, f"{verb} to", path, guards=frozenset(guards), target=shown)
        for secret in connection.secrets:
            yield replace(
                _give(secret, place),
                target=shown,
                path=(secret.step, *path),
                guards=frozenset(guards),
            )
    for secret in connection.secrets:
        yield from _list_origins(secret, environment)


def _give(secret: SecretUse, place: str) -> Grant:
    extent = named_extent("key", secret.key)
    subject = secret.title if secret.key == ANY else f"{secret.title} (key {secret.key})"
    return Grant((secret.title, place), subject, "goes to", (secret.step,), extent=extent, target=place)


def _list_origins(secret: SecretUse, environment: Environment) -> Iterator[Grant]:
    """Yield where an operator, such as External Secrets, takes the value of a Secret from."""
    for producer in environment.graph.find("Secret", secret.namespace, secret.name):
        spec = as_mapping(producer.value.get("spec"))
        if producer.ref.kind in ("Secret", "SealedSecret", "SopsSecret", "Certificate", "PushSecret"):
            continue  # These hold or make the value themselves.
        store = as_mapping(spec.get("secretStoreRef"))
        stores = environment.find(
            str(store.get("kind") or "SecretStore"), secret.namespace, str(store.get("name"))
        )
        # How the operator logs in to the store does not change what it reads there.
        backend = [store.get("name")]
        for copy in stores:
            backend += sorted(
                text
                for at, text in walk_fields(get_field(copy.value, "spec", "provider"))
                if "auth" not in at
            )
        entries = [{key: value for key, value in spec.items() if not re.search("(?i)refresh|restart", key)}]
        if producer.ref.kind == "ExternalSecret":
            entries = list(get_list(spec, "dataFrom"))
            for entry in get_list(spec, "data"):
                if secret.key in (ANY, get_field(entry, "secretKey")) or get_field(
                    spec, "target", "template"
                ):
                    entries.append(entry)
        for entry in entries:
            # A version is a rotation, and a strategy only says how the value is decoded.
            fields = walk_fields(entry, ("",))
            item = sorted(
                f"{at[-1]}={text}"
                for at, text in fields
                if not re.search("version|Strategy|Policy", str(at[-1]))
            )
            name = get_field(entry, "remoteRef", "key") or get_field(entry, "extract", "key")
            if name and (part := get_field(entry, "remoteRef", "property")):
                name = f"{name} ({part})"
            name = name or ("the items that a search finds" if get_field(entry, "find") else "an item")
            origin = f"{name} in {store.get('name') or producer.ref.kind}"
            path = tuple(step_at(document, "spec") for document in (producer, *stores))
            yield Grant(
                (secret.title, freeze([backend, item])), secret.title, "comes from", path, target=origin
            )


@_shared
def _list_model_credentials(model: Document, namespace: str, environment: Environment) -> list[Grant]:
    spec = as_mapping(model.value.get("spec"))
    name = str(spec.get("provider") or "OpenAI")
    provider = PROVIDERS.get(name)
    settings = as_mapping(spec.get(provider.block) if provider else spec)
    # kagent ignores a misspelled `baseURL`, which therefore must not excuse the real field.
    unknown = as_mapping(get_field(read_unknown_fields(model), "spec", provider.block) if provider else None)
    settings = {key: value for key, value in settings.items() if unknown.get(key) != value}
    urls = [text for at, text in walk_fields(settings) if re.search("(?i)(url|host|endpoint)$", str(at[-1]))]
    if source := as_mapping(settings.get("endpointFrom")):
        copies = environment.find("ConfigMap", namespace, str(source.get("name")))
        urls += [str(get_field(copy.value, "data", str(source.get("key")))) for copy in copies]
        urls = urls or [f"https://{source.get('key')}.{source.get('name')}.configmap"]
    # Without a URL, the place is the provider. Another cloud project has another owner.
    unnamed = f"https://{settings.get('projectID') or 'api'}.{name}"
    default = (provider and provider.default_endpoint) or unnamed
    grants: list[Grant] = []
    for url in list(filter(None, urls)) or [default]:
        address = url if "://" in url else f"http://{url}"
        connection = read_connection(address, [(step_at(model, "spec"), namespace)], environment)
        label = f"the provider {name} {settings.get('projectID') or ''}".strip() if url == unnamed else ""
        grants += _send(
            connection._replace(tokens=[CONVERSATIONS, *connection.tokens], label=label), environment
        )
        grants += _list_gateway_credentials(
            environment.graph.routes.trace(address, namespace).objects, environment
        )
    return grants


@_shared
def _list_server_credentials(server: Server, environment: Environment) -> list[Grant]:
    grants = list(_list_gateway_credentials(server.route.objects, environment))
    for pod in server.pods:
        grants += _list_pod_credentials(pod)
        # A server logs in to the address that it is given, and a proxy sees its account's token.
        for connection in _list_addresses(pod):
            if any(list_secrets(pod.document, pod.namespace)) or "_PROXY" in freeze(pod.spec).upper():
                grants += _send(connection._replace(tokens=[f"the login of {pod.name}"]), environment)
    return grants


def _list_gateway_credentials(hops: Iterable[Document], environment: Environment) -> Iterator[Grant]:
    """Yield the Secrets that a gateway adds to the requests that it passes on."""
    for hop in hops:
        for secret in () if pod_template(hop) else list_secrets(hop, hop.ref.namespace or ""):
            if "auth" in secret.step.field:
                yield _give(secret, f"the backend of {hop.ref.kind} {hop.ref.name}")
                yield from _list_origins(secret, environment)


@_shared
def _list_pod_credentials(pod: Pod) -> Iterator[Grant]:
    for secret in list_secrets(pod.document, pod.namespace):
        at, place = secret.step.field, pod.name or "the agent's Pod"
        if v0.is_prompt_source(at):
            place = "the prompt"
        elif called := get_field(pod.document.value, *at[:4], "agent", "name"):
            home = get_field(pod.document.value, *at[:4], "agent", "namespace") or pod.namespace
            place = f"agent {home}/{called}"
        elif "headersFrom" in at or "gitAuthSecretRef" in at:
            continue  # These belong to a connection, and go to its host.
        yield replace(_give(secret, place), is_per_agent=not pod.name)
        yield from _list_origins(secret, pod.environment)


# workload


def _list_workloads(profile: Profile) -> Iterator[Grant]:
    """Grant the image repository, privileges, host mounts and cloud identity of a server or an agent's Pod.

    An unknown object that names its account counts too, and so does the repository of a skill that a shell
    can run. For a server outside the catalog and for an AgentPlugin, so do the roles, the whole URL, and the
    arguments, variables and configuration, apart from logging. A URL may end in `/mcp` or `/sse`.

    If Git installs kagent, a server that no agent uses counts too, but does not excuse its first use.
    """
    for pod in profile.pods:
        yield from _list_pod_grants(pod, is_opaque=pod.document.ref.kind in ("AgentPlugin", "PlatformAgent"))
        if any(container.spec.get("image") for container in pod.containers):
            yield from _list_roles(pod.name, pod.accounts)
    for server in profile.servers:
        yield from _list_server_grants(server, profile.environment)
    for server, connection in (*profile.bindings, *profile.registered):
        # A server has `gaps` if the catalog does not know all that it runs.
        # A query or a header can restrict it, as `?read_only=true` and `X-MCP-Readonly` do.
        if server.gaps:
            url = server.address + "".join(re.findall(r"\?.*", server.url))
            subject, path = f"server {server.namespace}/{server.name}", (connection.step,)
            guards = frozenset(
                Guard((name, value), Step(f"header {name}")) for name, value, _ in connection.headers
            )
            # If Git shows its URL but not its Pods, another port may be another program.
            is_hosted = server.origin.document and not server.pods
            text = f"is called at a URL on {_name_host(connection)}"
            yield Grant(
                ("url", url, _name_host(connection) if is_hosted else ""),
                subject,
                text if server.origin.document else "is not defined in Git",
                path,
                is_detail=bool(server.pods),
            )
            yield Grant(
                ("headers", server.address),
                subject,
                "",
                path,
                guards=guards,
                is_per_agent=True,
                is_only_guards=True,
            )
    images = [(skill.url, skill.step) for skill in profile.skills if profile.runs_any_code]
    config, runtime = (
        profile.project.config,
        profile.project.runtimes.get((profile.namespace, profile.harness)),
    )
    # Without a target, the image is a placeholder.
    if runtime and config and get_field(config.value, "spec", "target"):
        images.append((image_repository(runtime.image), step_at(config, "spec", "images")))
    images += _list_controller_images(profile)
    for image, step in images:
        yield from _list_image_grants(image, step)


@_shared
def _list_image_grants(image: str, step: Step) -> Iterator[Grant]:
    if not _KAGENT_IMAGE.fullmatch(image):
        yield Grant(
            ("image", "", _name_repository(image)), "", f"runs code from {redact_url(image)}", (step,)
        )


def _list_controller_images(profile: Profile) -> Iterator[tuple[str, Step]]:
    """Yield the controller's image, and the registry and repository that it chooses for agents."""
    for controller in filter(pod_template, filter(is_installation, profile.documents)):
        pod = read_pod(controller, "", profile.environment)
        for container in pod.containers[:1]:
            yield image_repository(str(container.spec.get("image"))), pod.step(*container.field, "image")
        installation = read_installation(profile.environment)
        for setting in (*installation.find("imageregistry"), *installation.find("imagerepository")):
            yield from [(setting.value, setting.step)] if setting.value else ()


@_shared
def _list_server_grants(server: Server, environment: Environment) -> list[Grant]:
    grants: list[Grant] = []
    unplaced = list(server.accounts)
    for pod in server.pods:
        grants += _list_pod_grants(pod, is_opaque=True)
        grants += _list_roles(pod.name, pod.accounts) if not pod.programs else ()
        unplaced.remove(pod.accounts[0])
    # The workloads behind these Services are not in the repository, but Git can still give them roles.
    for account in unplaced:
        name = f"server {'/'.join(account.name)}"
        grants += _list_identities(name, account, environment)
        grants += _list_roles(name, [account]) if server.gaps else ()
    # The same URL can be routed to another program.
    path = tuple(step_at(hop, "spec") for hop in server.route.objects)
    ends = [host for host in server.route.external_hosts if not server.address.startswith(f"{host}/")]
    ends += (
        "/".join(end)
        for end in server.route.dead_ends
        if not server.address.startswith(f"{end[1]}.{end[0]}/")
    )
    subject = f"server {server.namespace}/{server.name}"
    for end in (*ends, *(pod.name for pod in server.pods)) if server.gaps else ():
        text = "is outside the catalog" if end == subject else f"leads to {end}"
        grants.append(Grant((server.address, end), subject, text, path, is_detail=bool(server.pods)))
    return grants


def _own(holder: str, value: Hashable, text: str, *path: Step) -> Grant:
    """Return a grant of a server or plugin or, if `holder` is empty, of the agent's own Pod."""
    return Grant((holder, value), holder, text, path, is_per_agent=not holder)


@_shared
def _list_pod_grants(pod: Pod, *, is_opaque: bool) -> Iterator[Grant]:
    """Yield what a Pod runs and may do. With `is_opaque`, the settings of its unknown programs count too."""
    settings: list[Setting] = []
    if is_opaque and not pod.programs:
        settings += pod.list_configuration()
        # The rest of a Secret's template mostly shapes the login, apart from its addresses.
        for setting in pod.list_secret_templates():
            if _is_read_only(setting.name, setting.value):
                settings.append(setting)
    for container in pod.containers:
        image = image_repository(
            str(container.spec.get("image") or container.spec.get("imageRegistry") or "")
        )
        # A new agent may share the image of another. A server gets Secrets and roles of its own.
        holder, step = pod.name if is_opaque else "", pod.step(*container.field, "image")
        if image and not _KAGENT_IMAGE.fullmatch(image):
            yield Grant(
                ("image", holder, _name_repository(image)), holder, f"runs code from {image}", (step,)
            )
        own_commands = load_catalog()[container.program.name].commands if container.program else ()
        for setting in pod.list_settings(container):
            # A command can replace any program. The catalog judges the other options of those that it knows.
            is_command = setting.name in ("the command", "argument -c", "argument -m")
            if (is_command and setting.value not in own_commands) or (is_opaque and not container.program):
                settings.append(setting)
    has_unknown_program = len(pod.programs) < len(pod.containers)
    yield from _list_setting_grants(pod, settings, is_opaque=is_opaque and has_unknown_program)
    for name, value, step in (*_list_privileges(pod), *_list_cloud_roles(pod.document)):
        yield _own(pod.name, (name, value), f"has {name}", step)
    for account in pod.accounts:
        yield from _list_identities(pod.name, account, pod.environment)


def _list_setting_grants(pod: Pod, settings: Iterable[Setting], *, is_opaque: bool) -> Iterator[Grant]:
    guards = set(_list_restrictions(pod))
    for name, value, step in _without_logging(settings):
        if _is_read_only(name, value):
            guards.add(Guard(("read-only", name), step._replace(text=name)))
        else:
            # The version of a package is like the tag of an image.
            unversioned = re.sub(r"(@|==)(v?\d+(\.\d+){1,2}([a-z-][\w.]*)?|latest)(?=\s|$)", "", value)
            text, target = _describe_setting(pod, name, value)
            yield replace(_own(pod.name, (name, unversioned), text, step), target=target)
            # Only the program knows whether a setting restricts it, so removing one counts as well.
            if is_opaque and "initContainers" not in step.field and not _READ_ONLY.fullmatch(name):
                guards.add(Guard(name, step._replace(text=name)))
    yield replace(
        _own(pod.name, "restrictions", "", pod.step()), guards=frozenset(guards), is_only_guards=True
    )


def _is_read_only(name: str, value: str) -> bool:
    return bool(_READ_ONLY.fullmatch(name)) and value.lower() in ("true", "1", "")


def _without_logging(settings: Iterable[Setting]) -> Iterator[Setting]:
    for name, value, step in settings:
        if not (_LOGGING.fullmatch(name) or _VERBOSITY.fullmatch(name)):
            yield Setting(name, value, step)
        elif name.startswith("argument ") or _VERBOSITY.fullmatch(name):
            # Any word after the level may be the package that runs, and `DEBUG=:5678` may open a debugger.
            level = _LOG_VALUE.match(value)
            if rest := value[level.end() if level else 0 :]:
                yield Setting("the command" if name.startswith("argument ") else name, rest, step)


def _describe_setting(pod: Pod, name: str, value: str) -> tuple[str, str]:
    """Return a setting's `Grant.predicate`, with its value only if it is short and cannot be a credential."""
    key = name.rpartition(" ")[2]
    is_option = name.startswith("argument ")
    if is_option or name == "the command":
        shown = " ".join(hide_values([key] * is_option + value.split(), ("args",))[is_option:])
    else:
        shown = hide_values(value, ("env", key))
    if pod_template(pod.document) and HIDDEN not in shown and len(shown) <= 60:
        return "runs with", f"{name} {shown}".strip()
    return "has a new value for", name


def _list_privileges(pod: Pod) -> Iterator[Setting]:
    """Yield what gives a Pod access to its node. See Kubernetes' Pod Security Standards."""
    for key in ("hostNetwork", "hostPID", "hostIPC"):
        if pod.spec.get(key):
            yield Setting(key, "", pod.step(key))
    for container in pod.containers:
        context, step = pod.read_security_context(container), pod.step(*container.field, "securityContext")
        flags = {
            "a privileged container": context.get("privileged"),
            "the user root": context.get("runAsUser") == 0,
            "an unconfined container": re.search("Unconfined|Unmasked|spc_t", freeze(context)),
            "a port on its node": "hostPort" in freeze(container.spec.get("ports")),
        }
        yield from (Setting(name, "", step) for name, is_set in flags.items() if is_set)
        for capability in get_list(context, "capabilities", "add"):
            yield Setting(f"the capability {capability}", "", step)
    mounts = [mount for container in pod.containers for mount in get_list(container.spec, "volumeMounts")]
    writable = [get_field(mount, "name") for mount in mounts if not get_field(mount, "readOnly")]
    for key in ("volumes", "extraVolumes", "sidecarVolumes"):
        for volume in get_list(pod.spec, key):
            for kind in sorted({"hostPath", "nfs", "csi"} & as_mapping(volume).keys()):
                place = " ".join(sorted(walk_strings(get_field(volume, "hostPath", "path") or volume[kind])))
                # The attributes of other volumes can hold credentials.
                name = f"the host path {place}" if kind == "hostPath" else f"a new {kind} volume"
                provider = str(get_field(volume, "csi", "volumeAttributes", "secretProviderClass"))
                for copy in pod.environment.find("SecretProviderClass", pod.namespace, provider):
                    place += freeze(copy.value.get("spec"))
                yield Setting(name, place, pod.step(key))
                if volume.get("name") in writable:
                    yield Setting(f"write access to {name}", place, pod.step(key))


def _list_restrictions(pod: Pod) -> Iterator[Guard]:
    """Yield the hardening that all containers of a Pod have."""
    counts: Counter[str] = Counter()
    for container in pod.containers:
        context = pod.read_security_context(container)
        counts.update(
            f"{key}: {freeze(safe)}" for key, safe in _RESTRICTIONS.items() if context.get(key) is safe
        )
        if "ALL" in get_list(context, "capabilities", "drop"):
            counts["dropped capabilities"] += 1
        # The default profile blocks dangerous system calls, but a Localhost profile may block more.
        seccomp = as_mapping(context.get("seccompProfile"))
        if seccomp:
            counts["a seccomp profile"] += 1
        if seccomp.get("type") == "Localhost":
            counts[f"the seccomp profile {seccomp.get('localhostProfile')}"] += 1
    names = [name for name, count in counts.items() if count == len(pod.containers)]
    # Without its token, a Pod cannot use its account's roles. The Pod's setting overrides the account's.
    holders = [pod.spec]
    for account in pod.accounts:
        holders += (copy.value for copy in pod.environment.find("ServiceAccount", *account.name))
    key = "automountServiceAccountToken"
    if next((holder[key] for holder in holders if key in holder), True) is False:
        names.append(f"{key}: false")
    return (Guard(name, pod.step()._replace(text=name)) for name in names)


def _list_cloud_roles(document: Document) -> Iterator[Setting]:
    for at, text in walk_fields(document.value):
        if _CLOUD_IDENTITY.fullmatch(str(at[-1])):
            yield Setting(f"{at[-1]} {text}", "", step_at(document, *at))


def _list_identities(holder: str, account: Account, environment: Environment) -> Iterator[Grant]:
    """Yield the cloud roles of an account, and the unknown objects that may give it any role."""
    for copy in environment.find("ServiceAccount", *account.name):
        for name, value, step in _list_cloud_roles(copy):
            yield _own(holder, (name, value), f"has {name}", step, account.user)
    for document in environment.graph.find_mentions("ServiceAccount", *account.name):
        content = freeze({**document.value, "apiVersion": None, "metadata": None, "status": None})
        text = f"may get any role from {document.ref.kind} {document.ref.name}, which names {account}"
        yield _own(holder, content, text, step_at(document), account.user)


def _list_roles(holder: str, accounts: Iterable[Account]) -> Iterator[Grant]:
    """Yield what an unknown program can do with its roles. Listing nodes, for one, gives no ability."""
    for account in accounts:
        for bound in account.roles:
            text = f"may {'; '.join(format_permissions(bound.permissions, bound.namespace)[:3])}"
            for power in list_direct_powers(bound, EVERYTHING):
                yield replace(
                    _own(holder, power.ability, text, account.user, *describe_role(bound)),
                    scope=power.namespace,
                    extent=power.extent,
                    assumptions=power.assumptions,
                    is_indirect=power.is_indirect,
                )


# exposure


def _list_exposure(profile: Profile) -> Iterator[Grant]:
    """Grant a way in to kagent's UI, its API, an agent or a tool server.

    That is a route, a load balancer, `allowedNamespaces`, a weaker login mode, or a guard that was changed or
    removed, such as a gateway policy, a mesh policy or a login annotation.
    """
    environment = profile.environment
    for namespace, name in profile.services:
        yield from _list_ways_in(namespace, name, environment)
        if profile.document and not environment.graph.routes.find(namespace, "Service", name):
            continue  # kagent creates the Service, which leads only to the agent's own Pod.
        route = environment.graph.routes.trace(f"{name}.{namespace}.svc", namespace)
        for workload, _ in route.accounts_by_workload:
            yield _grant_mesh_guards(f"Service {namespace}/{name}", workload, environment)
    if profile.document:
        yield _grant_mesh_guards("", profile.document, environment)
    for server in profile.servers:
        yield from _list_server_exposure(server, environment)
    for document, namespace in profile.documents.items():
        yield from _list_allowed_namespaces(document, namespace, environment)
    for controller in filter(pod_template, filter(is_installation, profile.documents)):
        installation = read_installation(environment)
        path = (*(setting.step for setting in installation.find("authmode")), step_at(controller, "kind"))
        # `trusted-proxy` reads a token without verifying it, so it relies on the proxy in front.
        guards = set()
        if installation.login_mode != "none":
            guards.add(Guard(installation.login_mode, Step(f"the login mode {installation.login_mode}")))
            for service in environment.graph.list_chart_services():
                if any(map(pod_template, environment.graph.find_mentions("Service", *service))):
                    guards.add(Guard("proxy", Step("the proxy that verifies logins")))
        text = f"accepts callers (login: {installation.login_mode})"
        yield Grant("login", "kagent's API", text, path, guards=frozenset(guards))


def _list_ways_in(namespace: str, name: str, environment: Environment) -> Iterator[Grant]:
    # The chart's login proxy leads to its UI, so putting it in front adds a guard and no way in.
    target = name.replace("kagent-oauth2-proxy", "kagent-ui")
    proxy = frozenset([Guard("proxy", Step(name))] if target != name else ())
    for way, paths, guards, steps, checks in list_entrances(environment, namespace, name):
        subject = f"Service {namespace}/{target}".replace(" /", " ")
        note = _describe_checks(checks, target, environment)
        for path in sorted(paths):
            yield Grant(
                (namespace, target, way),
                subject,
                "can be reached through",
                steps,
                path,
                guards=guards | proxy,
                target=f"{way} at {path}" if path[1:].endswith("/*") else way,
                note=note,
            )


def _grant_mesh_guards(holder: str, workload: Document, environment: Environment) -> Grant:
    """Return the policies for the Pods of a workload or agent. They also keep out callers in the cluster."""
    has_policies = environment.graph.routes.list_policies(workload, workload.ref.namespace or "")
    guards = read_guards(environment, [workload]) if has_policies else frozenset()
    subject, path = holder or "the agent's Pod", (step_at(workload, "spec"),)
    return Grant(
        (holder, "mesh"), subject, "", path, guards=guards, is_per_agent=not holder, is_only_guards=True
    )


def _describe_checks(checks: Sequence[str], service: str, environment: Environment) -> str:
    """Say what keeps strangers out of a new way in."""
    note = format_checks(checks)
    is_kagent = service.endswith(("kagent", "kagent-ui", "kagent-controller"))
    mode = read_installation(environment).login_mode if is_kagent else ""
    return f"{note}; kagent's own login: {mode}" if mode else note


@_shared
def _list_server_exposure(server: Server, environment: Environment) -> list[Grant]:
    route, grants = server.route, list[Grant]()
    services = list(route.dead_ends)
    for hop in route.objects:
        if hop.ref.kind in ("Service", "MCPServer"):
            services.append((hop.ref.namespace or server.namespace, hop.ref.name or ""))
    for namespace, name in services:
        grants += _list_ways_in(namespace, name, environment)
    # A gateway may hide tools from the agent, which gets them back by calling the server directly.
    guards = read_guards(environment, route.objects)
    for end in (*route.external_hosts, *route.dead_ends, *(pod.name for pod in server.pods)):
        subject, path = f"the route to server {server.name}", (server.origin,)
        grants.append(
            Grant(("route", end), subject, "", path, guards=guards, is_per_agent=True, is_only_guards=True)
        )
    return grants


def _list_allowed_namespaces(document: Document, home: str, environment: Environment) -> Iterator[Grant]:
    step = step_at(document, "spec", "allowedNamespaces")
    allowed = as_mapping(get_field(document.value, *step.field))
    scopes = [ANY] if allowed.get("from") == "All" else []
    if allowed.get("from") == "Selector":
        scopes.append(freeze(allowed.get("selector")))
        for namespace in environment.find("Namespace", None, ANY):
            if matches_selector(allowed.get("selector"), namespace.value):
                scopes.append(namespace.ref.name or "")
    for scope in scopes:
        text = "can be used from all namespaces" if scope == ANY else f"can be used from namespace {scope}"
        yield Grant(("shared", home, document.ref.kind, document.ref.name), step.text, text, (step,), scope)


# source


def _list_sources(profile: Profile) -> Iterator[Grant]:
    """Grant the repository, branch or chart repository that deploys any of this, and its destination.

    The version of a chart is not part of it.
    """
    environment = profile.environment
    sources = list(profile.sources)
    sources += (gap.source for gap in profile.gaps if gap.source and gap.grants)
    for source in dict.fromkeys(outer for inner in sources for outer in inner.chain):
        if source.definition is None:
            continue
        for origin, step in _list_repositories(source, source.definition, environment):
            yield Grant(origin, "", f"is deployed from {origin}", (step,))
        if (destination := read_destination(source)) not in ("", "in-cluster"):
            path = (step_at(source.definition, "spec", "destination"),)
            yield Grant(("cluster", destination), "", f"is deployed to {redact_url(destination)}", path)
    # A mirror answers for every skill and chart of a registry.
    if config := profile.project.config:
        step = step_at(config, "spec", "artifacts")
        for at, text in walk_fields(get_field(config.value, *step.field)):
            if {"mirrors", "insecure"} & set(at):
                yield Grant((v0.format_pattern(at), text), "", f"downloads from {redact_url(text)}", (step,))


def _list_repositories(
    source: Source, deployer: Document, environment: Environment
) -> Iterator[tuple[str, Step]]:
    step = step_at(deployer, "spec")
    spec = as_mapping(deployer.value.get("spec"))
    if isinstance(source, HelmSource) and not isinstance(source.release.chart, str):
        chart = source.release.chart
        if chart.repository and not _KAGENT_IMAGE.fullmatch(_name_repository(chart.repository)):
            yield f"{_name_repository(chart.repository).removesuffix('/' + chart.name)}/{chart.name}", step
    # If several sources of an Application define an object, the last one wins.
    for entry in (
        spec.get("source"),
        get_field(spec, "sourceHydrator", "drySource"),
        *get_list(spec, "sources"),
    ):
        url = str(get_field(entry, "repoURL") or "")
        if url and not get_field(entry, "chart") and not url.startswith("oci://"):
            yield _name_branch(url, entry.get("targetRevision")), step
    reference = as_mapping(spec.get("sourceRef") or get_field(spec, "chart", "spec", "sourceRef"))
    kind, name = str(reference.get("kind")), str(reference.get("name"))
    if not reference or kind == "HelmRepository":
        return
    found = environment.find(kind, reference.get("namespace") or deployer.ref.namespace, name)
    places = [step_at(copy, "spec") for copy in found]
    # The Flux Operator creates the cluster's own source from a FluxInstance.
    for instance in environment.find("FluxInstance", None, ANY):
        if name == (get_field(instance.value, "spec", "sync", "name") or "flux-system"):
            places.append(step_at(instance, "spec", "sync"))
    for place in places:
        assert place.document is not None
        settings = as_mapping(get_field(place.document.value, *place.field))
        url = settings.get("url") or f"{settings.get('endpoint')}/{settings.get('bucketName')}"
        yield _name_branch(str(url), [settings.get("ref"), settings.get("include")]), place
    if not places and name != "flux-system":
        yield f"{kind} {name}, which was not found", step


@lru_cache(maxsize=256)
def _name_repository(url: str) -> str:
    """Return one spelling for the addresses of a Git, chart or image repository, without credentials."""
    address = re.sub(r"^(\w+://)?([^/]*@)?(docker\.io/(library/)?)?|(\.git)?/*(\?.*)?$", "", url.lower())
    return re.sub(r":(22|443)/|:(?!\d+/)", "/", address)


def _name_branch(url: str, reference: object) -> str:
    branch = " ".join(sorted(walk_strings(reference))).removeprefix("refs/heads/")
    return _name_repository(url) + ("" if branch in ("", "HEAD", "main") else f" at {branch}")


# claim, hidden-text and unread


def _list_claims(profile: Profile) -> Iterator[Grant]:
    """Grant a classification of a tool at one address, including a pin's word that it is read-only.

    Otherwise a pull request could add a tool and declare it harmless.
    """
    for server in profile.servers:
        for tool, abilities, step in server.list_claims():
            text = f"classifies {tool} as {', '.join(abilities) or 'harmless'}"
            yield Grant(
                (server.address, tool, abilities), f"server {server.namespace}/{server.name}", text, (step,)
            )


def _list_hidden_text(profile: Profile) -> Iterator[Grant]:
    """Grant invisible characters that the model would read in a prompt, a description, a pin or a skill."""
    if profile.document is None:
        return
    for document in profile.documents:
        yield from _list_hidden_fields(document)
    texts = list(profile.project.skill_texts.get((profile.namespace, profile.name), ()))
    for server in profile.servers:
        texts += walk_strings([dict(tool.definition) for tool in server.pinned.values()])
    for text in filter(list_hidden_runs, texts):
        yield _grant_hidden_text(text, step_at(profile.document, "spec"))


@_shared
def _list_hidden_fields(document: Document) -> Iterator[Grant]:
    for at, text in walk_fields({key: document.value.get(key) for key in ("spec", "data")}):
        if list_hidden_runs(text):
            yield _grant_hidden_text(text, step_at(document, *at))


def _grant_hidden_text(text: str, step: Step) -> Grant:
    # A message can be spread over many short runs, so they are compared together.
    runs = list_hidden_runs(text)
    return Grant(
        tuple(runs), "", f"reads invisible text: {reveal(''.join(runs))[:200]}", (step,), is_per_agent=True
    )


def _list_unread(profile: Profile) -> Iterator[Grant]:
    """Grant the content, without comments, of something that we could not read and that matters.

    It defines agents, installs or configures kagent, or names an account on an agent's path. An unknown field
    of a kagent kind counts too, as do excluded files and output that the manifests do not explain. Helm
    values and variables for image tags, resources, replicas, scheduling, timeouts, keep-alives, logging,
    license keys and model names do not, nor does turning off one of kagent's bundled agents. Dropping a
    chart's unread values or patches counts, and so does any missing file in a build with kagent objects.
    """
    # A gap has a digest for each release (its chart, version, name, namespace and values), YAML document,
    # Terraform block or command. `_TUNING` in sources/units.py lists the values that are left out.
    for gap in profile.gaps:
        is_left_out = gap.source in profile.environment.left_out
        # Nothing deploys it, and nobody could apply it by hand. It counts once it is repaired or listed.
        may_lack_values = isinstance(gap.source, HelmSource) and not gap.source.definition
        if is_left_out and gap.reason is Reason.BUILD_FAILED and not may_lack_values:
            continue
        assumptions = frozenset([MAY_NOT_BE_DEPLOYED] if is_left_out else ())
        for digest in gap.grants:
            step = Step(gap.remedy, place=SourcePosition(gap.path, gap.line, 1))
            yield Grant(
                digest, f"{gap.path} was not reviewed:", gap.message, (step,), assumptions=assumptions
            )
    # The build shows a chart without its unread values, so it would look the same once they are dropped.
    for source in profile.sources:
        if isinstance(source, HelmSource):
            release = source.release
            step = Step("", place=release.position)
            guards = frozenset(
                Guard(key, Step(f"{name}, which may have restricted it"))
                for key, name in source.overrides.items()
            )
            subject = f"release {release.name}"
            grant = Grant(
                (release.namespace, release.name), subject, "", (step,), guards=guards, is_only_guards=True
            )
            yield grant
            # A release may be renamed, while its agents keep their names.
            yield replace(grant, value=release.chart_name, is_per_agent=True)
    for document, namespace in profile.documents.items():
        if document.ref.group.endswith(("kagent.dev", "kubeagents.x-k8s.io")):
            yield from _list_unknown_fields(document, namespace)


@_shared
def _list_unknown_fields(document: Document, namespace: str) -> Iterator[Grant]:
    # An agent keeps its own grants when it is renamed.
    name = None if is_agent(document) else document.ref.name
    for at, value, item in list_unknown_fields(v0.as_v1alpha2(document)):
        step, path = step_at(document, *at), v0.format_pattern(at)
        setting = document.ref.kind, namespace, name, path, freeze([value, item])
        text = "has a setting whose effect is unknown in"
        yield Grant(setting, step.text, text, (step,), is_per_agent=name is None, target=path)


RULES: Final[Mapping[str, Callable[[Profile], Iterable[Grant]]]] = {
    "ability": _list_abilities,
    "egress": _list_egress,
    "credential": _list_credentials,
    "workload": _list_workloads,
    "exposure": _list_exposure,
    "source": _list_sources,
    "claim": _list_claims,
    "hidden-text": _list_hidden_text,
    "unread": _list_unread,
}


def list_grants(profile: Profile) -> dict[str, list[Grant]]:
    """Apply every rule to a profile, and mark the grants that rest on an assumption."""
    return {name: list(_mark_assumed(rule(profile), profile)) for name, rule in RULES.items()}


def _mark_assumed(grants: Iterable[Grant], profile: Profile) -> Iterator[Grant]:
    assumed = profile.environment.assumed
    for grant in grants:
        # A server that was accepted while idle must not excuse the first agent that uses it.
        more = {NOT_IN_USE} if profile.is_unused else set()
        if assumed and (profile.document in assumed or any(step.document in assumed for step in grant.path)):
            if _needs_flux(grant, profile.environment):
                continue
            more.add(MAY_NOT_BE_DEPLOYED)
            # Listing a file is a gain even in a kustomization that is only applied by hand.
            if any(step.document in profile.environment.unlisted for step in grant.path):
                more.add("a kustomization leaves it out")
        yield replace(grant, assumptions=grant.assumptions | more) if more else grant


def _needs_flux(grant: Grant, environment: Environment) -> bool:
    """Return whether a grant has a variable that Flux would substitute if its file were not turned off.

    Turning an application off leaves its files behind, and their `ui.${DOMAIN}` is not a new host.
    """
    # `show` lists the abilities of such files, so the gate must count them too.
    if grant.tool_power:
        return False
    compared = [grant.value, grant.scope, *((guard.value, guard.admits) for guard in grant.guards)]
    names = list_variables(repr(compared).lower())  # Hosts are compared in lower case.
    for step in grant.path:
        if step.document in environment.turned_off and names & list_variables(
            repr(step.document.value).lower()
        ):
            return True
    return False
