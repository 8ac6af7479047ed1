"""Small repositories, and edits of them that must fail or pass each clause of the risk rules.

A scenario is the files that replace those of `BASE` in the old version, and those that the edit replaces.
None in place of a file leaves it out.
"""

import re
from itertools import pairwise
from typing import Any

from tests.review.access.objects import (
    ADMIN,
    KUBERNETES_IMAGE,
    RBAC,
    SKILL,
    V0,
    Json,
    agent,
    binding,
    calls,
    grant,
    manifest,
    model,
    pin,
    remote,
    role,
    rule,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.inventory.repository import config

V1 = "api.kagent.dev/v1alpha3"
GATEWAY = "gateway.networking.k8s.io/v1"
ISTIO = "networking.istio.io/v1"
TRAEFIK = "traefik.io/v1alpha1"
FLUX_SOURCE = "source.toolkit.fluxcd.io/v1"
FLEET = {"repoURL": "https://example.com/fleet", "path": "."}
OTHER = "example.com/orders:1"
VIEW = binding("reader", "view")
Scenario = tuple[Json, Json]


def files(**objects: Json | list[Json]) -> Json:
    """Return a YAML file for each argument. `__` in a name stands for a slash."""
    return {
        f"{name.replace('__', '/')}.yaml": to_yaml(value if isinstance(value, list) else [value])
        for name, value in objects.items()
    }


def tools(names: str, approved: str = "", **fields: Any) -> Json:
    return files(agent=agent(uses(names, approved, **fields)))


BASE = tools("k8s_get_resources") | files(model=model(), server=server(), roles=VIEW)


def annotate(value: Json, annotations: Json) -> Json:
    return value | {"metadata": value["metadata"] | {"annotations": annotations}}


def env(**values: str) -> list[Json]:
    return [{"name": name, "value": value} for name, value in values.items()]


def secret_env(name: str, key: str = "token") -> list[Json]:
    return [{"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": name, "key": key}}}]


def header(secret: str) -> list[Json]:
    return [{"name": "Authorization", "valueFrom": {"type": "Secret", "name": secret, "key": "token"}}]


def pod(spec: Json | None = None, **container: Any) -> Json:
    objects = server(**container)
    objects[-1]["spec"]["template"]["spec"] |= spec or {}
    return files(server=objects)


def unknown(spec: Json | None = None, **container: Any) -> Json:
    return pod(spec, image=OTHER, **container)


def context(**fields: Any) -> Json:
    return pod(securityContext=fields)


def own_pod(**deployment: Any) -> Json:
    return files(agent=agent(uses("k8s_get_resources"), deployment=deployment))


def byo(image: str = "example.com/porter:1", name: str = "medic", **deployment: Any) -> Json:
    return manifest(
        "Agent",
        f"ops/{name}",
        V0,
        spec={"type": "BYO", "byo": {"deployment": {"image": image, **deployment}}},
    )


def hosted(url: str = "https://db.example.com/mcp", **spec: Any) -> Json:
    value = remote(url=url)
    return files(server=value | {"spec": value["spec"] | spec})


def shell(*hosts: str) -> Json:
    return files(agent=agent(spec=SKILL | {"sandbox": {"network": {"allowedDomains": list(hosts)}}}))


def sandbox(*origins: str | Json, variant: str = "kagent", bucket: str = "a/b", **mcp: Any) -> Json:
    """Return a kagent 1.0 agent with an EgressPolicy and, if `mcp` has fields, with the server's tools."""
    bindings = [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": "cluster"}, **mcp}}] if mcp else []
    template = {"modelConfig": {"name": "chat"}, "systemPrompt": "Help.", "tools": bindings}
    spec = {
        "harnessRef": {"name": "plain"},
        "template": {"inline": template},
        "egressPolicyRefs": [{"name": "out"}],
    }
    substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": f"s3://{bucket}"}}
    hosts = [
        {"origin": host} if isinstance(host, str) else host for host in ("https://a.example.com", *origins)
    ]
    return files(
        agent=[
            manifest("Agent", "ops/medic", V1, spec=spec),
            manifest("Harness", "ops/plain", V1, spec={variant: {}, "substrate": substrate}),
            manifest("EgressPolicy", "ops/out", V1, spec={"destinations": hosts}),
        ],
        model=model() | {"apiVersion": V1},
        server=[remote(url="http://tools.ops.svc.cluster.local/mcp", version=V1), *server()[1:]],
    )


def controller(image: str = "ghcr.io/kagent-dev/kagent/controller:1", **data: str) -> Json:
    source = [{"configMapRef": {"name": "kagent-controller"}}]
    objects = workload("kagent/kagent-controller", "default", image=image, envFrom=source)
    return files(kagent=[*objects, manifest("ConfigMap", "kagent/kagent-controller", data=data)])


NO_SHELL = controller(**{"controller.yaml": "runtimeDefaults: {builtinTools: {disableBash: true}}"})
LOGIN = controller(AUTH_MODE="trusted-proxy")


def login_proxy(*args: str, image: str = "example.com/oauth2-proxy") -> Json:
    upstream = ["--upstream=http://kagent-ui:8080", *args]
    return files(proxy=workload("kagent/oauth2-proxy", "default", image=image, args=upstream))


def route(
    service: str = "kagent/kagent-ui", host: str = "chat.example.com", gateway: str = "inside", **fields: Any
) -> Json:
    namespace, name = service.split("/")
    spec = {
        "parentRefs": [{"name": gateway}],
        "hostnames": [host],
        "rules": [{"backendRefs": [{"name": name}], **fields}],
    }
    return files(route=manifest("HTTPRoute", f"{namespace}/chat", GATEWAY, spec=spec))


def ingress(**annotations: str) -> Json:
    rules = [
        {
            "host": "t.example.com",
            "http": {"paths": [{"path": "/", "backend": {"service": {"name": "tools"}}}]},
        }
    ]
    value = manifest("Ingress", "ops/tools", "networking.k8s.io/v1", spec={"rules": rules})
    return files(
        route=annotate(
            value, {f"example.com/{key.replace('_', '-')}": text for key, text in annotations.items()}
        )
    )


def policy(name: str = "kagent/policy", /, **spec: Any) -> Json:
    target = {"targetRefs": [{"kind": "HTTPRoute", "name": "chat"}]}
    return files(
        **{name.split("/")[1]: manifest("TrafficPolicy", name, "example.com/v1", spec=target | spec)}
    )


def balancer(**spec: Any) -> Json:
    return files(more=manifest("Service", "ops/outside", spec={"selector": {"app": "tools"}, **spec}))


def external_secret(key: str = "llm", store: str = "vault", **fields: Any) -> Json:
    data = [{"secretKey": "key", "remoteRef": {"key": key, **fields}}]
    spec = {"secretStoreRef": {"name": store}, "data": data}
    return files(secret=manifest("ExternalSecret", "ops/openai", "external-secrets.io/v1", spec=spec))


def configured(text: str, image: str = OTHER) -> Json:
    volumes = {"volumes": [{"name": "config", "configMap": {"name": "config"}}]}
    mounted = pod(volumes, image=image, volumeMounts=[{"name": "config", "mountPath": "/config"}])
    return mounted | files(config=manifest("ConfigMap", "ops/config", data={"config.yaml": text}))


def host_mount(**mount: Any) -> Json:
    volumes = {"volumes": [{"name": "logs", "hostPath": {"path": "/var/log"}}]}
    return pod(volumes, volumeMounts=[{"name": "logs", "mountPath": "/logs", **mount}])


def plugin(**fields: Any) -> Json:
    spec = {"agentRef": "elsewhere", "image": "example.com/pager:1", **fields}
    return files(plugin=manifest("AgentPlugin", "ops/pager", "kubeagents.x-k8s.io/v1alpha1", spec=spec))


def platform_agent(**deployment: Any) -> Json:
    spec = {"harness": {"clusterName": "a", "location": "b", "projectId": "c"}, "deployment": deployment}
    return files(butler=manifest("PlatformAgent", "ops/butler", "kubeagents.x-k8s.io/v1alpha1", spec=spec))


def argo(url: str = "https://example.com/fleet.git", branch: str = "main", **fields: Any) -> Json:
    spec = {
        "source": {"repoURL": url, "targetRevision": branch, "path": "."},
        "destination": {"namespace": "ops"},
    }
    return files(argo__app=manifest("Application", "argocd/all", "argoproj.io/v1alpha1", spec=spec | fields))


def flux(source: Json, **reference: str) -> Json:
    spec = {"path": "./", "sourceRef": {"kind": "GitRepository", "name": "flux-system", **reference}}
    return files(
        sync=[
            manifest("Kustomization", "flux-system/all", "kustomize.toolkit.fluxcd.io/v1", spec=spec),
            source,
        ]
    )


def git_source(**fields: Any) -> Json:
    spec = {"url": "https://example.com/fleet", **fields}
    return flux(manifest("GitRepository", "flux-system/flux-system", FLUX_SOURCE, spec=spec))


def flux_instance(url: str) -> Json:
    return flux(
        manifest("FluxInstance", "flux-system/flux", "fluxcd.controlplane.io/v1", spec={"sync": {"url": url}})
    )


def foundry(host: str, name: str = "address", key: str = "url", **fields: str) -> Json:
    settings = {"deployment": "small", "endpointFrom": {"name": name, "key": key}, **fields}
    address = manifest("ConfigMap", "ops/address", data={"url": f"https://{host}"})
    return files(model=[model(provider="Foundry", foundry=settings), address])


def kustomization(*more: str) -> Json:
    return {"kustomization.yaml": {"resources": [*BASE, *more]}}


def custom(kind: str, name: str, api_version: str, /, **spec: Any) -> Json:
    """Return one object in a file of its own, which an object of the same kind and name replaces."""
    return files(**{f"{kind}-{name.replace('/', '-')}": manifest(kind, name, api_version, spec=spec)})


def removal(base: Json, removed: Json) -> Scenario:
    return base | removed, dict.fromkeys(removed)


def values(old: str, new: str) -> Scenario:
    return {"kagent/values.yaml": f"registry: a\n{old}"}, {"kagent/values.yaml": f"registry: a\n{new}"}


def config_map(**data: str) -> Json:
    return files(config=manifest("ConfigMap", "ops/config", data=data))


def ui_ingress(annotations: Json | None = None, path: str = "/", **spec: Any) -> Json:
    backend = {"service": {"name": "kagent-ui", "port": {"number": 80}}}
    paths = [{"path": path, "pathType": "Prefix", "backend": backend}]
    spec["rules"] = [{"host": "chat.example.com", "http": {"paths": paths}}]
    value = manifest("Ingress", "kagent/ui", "networking.k8s.io/v1", spec=spec)
    return files(route=annotate(value, annotations or {}))


def attached_route(**parent: str) -> Json:
    rules = [{"backendRefs": [{"name": "kagent-ui"}]}]
    return custom("HTTPRoute", "kagent/chat", GATEWAY, parentRefs=[{"name": "inside", **parent}], rules=rules)


def gateway_class(name: str) -> Json:
    return custom("Gateway", "kagent/inside", GATEWAY, gatewayClassName=name)


def istio_route(prefix: str = "/") -> Json:
    http = [{"match": [{"uri": {"prefix": prefix}}], "route": [{"destination": {"host": "kagent-ui"}}]}]
    return custom(
        "VirtualService", "kagent/ui", ISTIO, hosts=["chat.example.com"], gateways=["public"], http=http
    )


def istio_login(namespace: str, labels: Json) -> Json:
    rules = [{"to": [{"operation": {"hosts": ["chat.example.com"]}}]}]
    spec = {"selector": {"matchLabels": labels}, "action": "CUSTOM", "provider": {"name": "oauth2"}}
    return custom("AuthorizationPolicy", f"{namespace}/login", "security.istio.io/v1", rules=rules, **spec)


def route_with_certificates(condition: str = "", client_auth: str = "RequireAndVerifyClientCert") -> Json:
    routes, version = (
        [{"match": f"Host(`a.example`){condition}", "services": [{"name": "tools"}]}],
        "traefik.io/v1alpha1",
    )
    option = custom("TLSOption", "ops/mtls", version, clientAuth={"clientAuthType": client_auth})
    return option | custom(
        "IngressRoute", "ops/web", version, routes=routes, tls={"options": {"name": "mtls"}}
    )


def pod_labels(labels: Json) -> Json:
    objects = server()
    metadata = objects[-1]["spec"]["template"]["metadata"]
    metadata["labels"] = metadata["labels"] | labels
    return files(server=objects)


def openshift_route(**spec: Any) -> Json:
    spec |= {"host": "chat.example.com", "to": {"kind": "Service", "name": "kagent-ui"}}
    return custom("Route", "kagent/ui", "route.openshift.io/v1", **spec)


def contour_route(**virtual_host: Any) -> Json:
    virtual_host["fqdn"] = "chat.example.com"
    routes = [{"services": [{"name": "kagent-ui"}]}]
    return custom("HTTPProxy", "kagent/ui", "projectcontour.io/v1", virtualhost=virtual_host, routes=routes)


def traefik_route(**fields: Any) -> Json:
    entry = {"kind": "Rule", "match": "Host(`chat.example.com`)", "services": [{"name": "kagent-ui"}]}
    return custom("IngressRoute", "kagent/ui", TRAEFIK, entryPoints=["websecure"], routes=[entry | fields])


def traefik_ingress(*middlewares: str) -> Json:
    names = ",".join(f"kagent-{name}@kubernetescrd" for name in middlewares)
    return ui_ingress({"traefik.ingress.kubernetes.io/router.middlewares": names})


def traefik_allows(addresses: str) -> Json:
    return custom("Middleware", "kagent/office", TRAEFIK, ipAllowList={"sourceRange": [addresses]})


def configured_proxy(text: str) -> Json:
    objects = workload(
        "kagent/oauth2-proxy", "default", image="example.com/oauth2-proxy", args=["--config=/etc/proxy.cfg"]
    )
    objects[-1]["spec"]["template"]["spec"]["volumes"] = [{"name": "config", "configMap": {"name": "proxy"}}]
    data = {"proxy.cfg": f'upstreams=["http://kagent-ui:8080"]\n{text}'}
    return route("kagent/oauth2-proxy") | files(
        proxy=[*objects, manifest("ConfigMap", "kagent/proxy", data=data)]
    )


def kmcp(tool: str = "find", **deployment: Any) -> Json:
    reference = uses(tool, server="orders")
    reference["mcpServer"]["kind"] = "MCPServer"
    spec = {"transportType": "stdio", "deployment": {"image": OTHER, "port": 3000, **deployment}}
    return files(
        agent=agent(reference), server=manifest("MCPServer", "ops/orders", "kagent.dev/v1alpha1", spec=spec)
    )


def toolhive(**spec: Any) -> Json:
    value = custom("MCPServer", "ops/orders", "toolhive.stacklok.dev/v1alpha1", image=OTHER, **spec)
    return hosted("http://mcp-orders-proxy.ops:8080/mcp") | value


def volume(**source: Any) -> Json:
    return pod({"volumes": [{"name": "data", **source}]})


def csi_secret(item: str) -> Json:
    mounted = volume(
        csi={"driver": "secrets-store.csi.k8s.io", "volumeAttributes": {"secretProviderClass": "aws"}}
    )
    spec = {"provider": "aws", "parameters": {"objects": f"- objectName: {item}"}}
    return mounted | custom("SecretProviderClass", "ops/aws", "secrets-store.csi.x-k8s.io/v1", **spec)


def vault_secret(path: str = "llm", **spec: Any) -> Json:
    spec |= {"mount": "kv", "path": path, "destination": {"name": "openai"}}
    return custom("VaultStaticSecret", "ops/llm", "secrets.hashicorp.com/v1beta1", **spec)


def synced_secret(**spec: Any) -> Json:
    """Return an ExternalSecret for the model's key that reads from `cluster_store`."""
    spec.setdefault("data", [{"secretKey": "key", "remoteRef": {"key": "llm"}}])
    spec["secretStoreRef"] = {"kind": "ClusterSecretStore", "name": "vault"}
    return custom("ExternalSecret", "ops/openai", "external-secrets.io/v1", **spec)


def cluster_store(*namespaces: str, **vault: Any) -> Json:
    provider = {"vault": {"server": "https://vault.example.com", **vault}}
    spec = {"provider": provider, "conditions": [{"namespaces": ["ops", *namespaces]}]}
    return custom("ClusterSecretStore", "vault", "external-secrets.io/v1", **spec)


def gateway_backend(secret: str = "backend", **spec: Any) -> Json:
    """Return a route from gateway.example.com to a backend, at which the gateway logs in with `secret`."""
    rules = [{"backendRefs": [{"kind": "AgentgatewayBackend", "name": "out"}]}]
    spec["policies"] = {"auth": {"secretRef": {"name": secret}}}
    backend = custom("AgentgatewayBackend", "ops/out", "agentgateway.dev/v1alpha1", **spec)
    return backend | custom("HTTPRoute", "ops/out", GATEWAY, hostnames=["gateway.example.com"], rules=rules)


def model_gateway(provider: str = "openai", secret: str = "backend") -> Json:
    client = model(openAI={"baseUrl": "https://gateway.example.com/v1"})
    return files(model=client) | gateway_backend(secret, ai={"provider": {provider: {}}})


def environments(**roles: Json) -> Json:
    """Return a copy of `BASE` in `envs/NAME/` for each argument, which is the binding of its server."""
    copies: Json = {}
    for name, bound in roles.items():
        copies |= {f"envs/{name}/{path}": text for path, text in (BASE | files(roles=bound)).items()}
    return copies


def application_set(**directories: str) -> Json:
    """Deploy a directory of `environments` to each cluster."""
    elements = [{"cluster": cluster, "path": f"envs/{name}"} for cluster, name in directories.items()]
    application = {
        "source": {"repoURL": "https://example.com/fleet", "path": "{{path}}"},
        "destination": {"namespace": "ops", "name": "{{cluster}}"},
    }
    template = {"metadata": {"name": "{{cluster}}"}, "spec": application}
    spec = {"generators": [{"list": {"elements": elements}}], "template": template}
    return files(argo__set=manifest("ApplicationSet", "argocd/all", "argoproj.io/v1alpha1", spec=spec))


def inclusion(base: Json, left_out: Json) -> Scenario:
    """Add files to the kustomization that used to leave them out."""
    listed = [path for path in BASE | base if path not in left_out]
    before = base | left_out | {"kustomization.yaml": {"resources": listed}}
    return before, {"kustomization.yaml": {"resources": [*listed, *left_out]}}


def in_shop(originals: Json) -> Json:
    """Return copies of some files for the namespace `shop`."""
    return {f"shop-{path}": re.sub(r"\bops\b", "shop", text) for path, text in originals.items()}


def catching_up(before: Json, after: Json) -> Scenario:
    """Make an edit in `ops` that a copy of everything in `shop` already has."""
    copies = in_shop(BASE | before | after)
    del copies["shop-roles.yaml"]  # A ClusterRoleBinding has no namespace, so its copy would replace it.
    return before | copies, after


def cloud_role(name: str) -> Json:
    return files(
        account=annotate(manifest("ServiceAccount", "ops/tools"), {"eks.amazonaws.com/role-arn": name})
    )


def pod_identity(name: str) -> Json:
    return custom("PodIdentity", "ops/a", "example.com/v1", serviceAccount="tools", role=name)


def two_containers(defaults: Json, **security: Any) -> Json:
    spec = {"securityContext": defaults, "initContainers": [{"name": "wait", "image": OTHER}]}
    return pod(spec, securityContext=security)


def hardening_lost(**security: Any) -> Scenario:
    """Remove hardening from one of two containers that have it."""
    init = {"name": "wait", "image": OTHER, "securityContext": security}
    return pod({"initContainers": [init]}, securityContext=security), two_containers({}, **security)


def network_shares(*writable: str) -> Json:
    volumes = [{"name": name, "nfs": {"server": "nas", "path": f"/{name}"}} for name in "ab"]
    mounts = [{"name": name, "mountPath": f"/{name}", "readOnly": name not in writable} for name in "ab"]
    return pod({"volumes": volumes}, volumeMounts=mounts)


def logs_in(host: str, audience: str) -> Json:
    return {
        "origin": f"https://{host}",
        "authentication": {"header": "x", "actorJwt": {"audiences": [audience]}},
    }


def second_sandbox(*destinations: Json) -> Json:
    spec = {
        "harnessRef": {"name": "plain"},
        "template": {"inline": {"modelConfig": {"name": "chat"}, "systemPrompt": "Sell."}},
        "egressPolicyRefs": [{"name": "other"}],
    }
    return custom("Agent", "ops/other", V1, **spec) | custom(
        "EgressPolicy", "ops/other", V1, destinations=destinations
    )


def git_skill(secret: str) -> Json:
    skills = {"gitRefs": [{"url": "https://example.com/skills"}], "gitAuthSecretRef": {"name": secret}}
    return files(agent=agent(spec={"skills": skills}))


def vertex(project: str) -> Json:
    return files(
        model=model(provider="GeminiVertexAI", geminiVertexAI={"projectID": project, "location": "a"})
    )


def memory(host: str) -> Json:
    user = manifest(
        "Agent",
        "ops/medic",
        "kagent.dev/v1alpha1",
        spec={"modelConfig": "chat", "systemMessage": "Help.", "memory": ["notes"]},
    )
    return files(agent=user) | custom(
        "Memory", "ops/notes", "kagent.dev/v1alpha1", provider="Pinecone", pinecone={"indexHost": host}
    )


def alias(host: str) -> Json:
    return custom("Service", "ops/alias", "v1", type="ExternalName", externalName=host)


def secret_store(**vault: Any) -> Json:
    return custom("SecretStore", "ops/vault", "external-secrets.io/v1", provider={"vault": vault})


def second_key(item: str, **spec: Any) -> Json:
    return synced_secret(data=[{"secretKey": "second", "remoteRef": {"key": item}}], **spec)


def server_gateway(*hosts: str, secret: str = "backend") -> Json:
    targets = [
        {"name": f"target{index}", "static": {"host": host, "port": 80}} for index, host in enumerate(hosts)
    ]
    return hosted("https://gateway.example.com/mcp") | gateway_backend(secret, mcp={"targets": targets})


def modes(**headers: str) -> Json:
    return hosted(headersFrom=env(**headers))


def shared_with(team: str) -> Json:
    return hosted(allowedNamespaces={"from": "Selector", "selector": {"matchLabels": {"team": team}}})


def teams(**namespaces: str) -> Json:
    return files(
        teams=[manifest("Namespace", name, labels={"team": team}) for name, team in namespaces.items()]
    )


def claims(text: str, url: str = "https://db.example.com/mcp") -> Json:
    return files(server=annotate(remote(url=url), {"render.kagent.dev/abilities": text}))


def project(**spec: Any) -> Json:
    spec.setdefault("images", {"kagent": f"example.com/kagent-runtime@sha256:{'a' * 64}"})
    return sandbox() | {"kagent-render.yaml": config(namespace="ops", **spec)}


def mirror(registry: str, host: str) -> Json:
    return project(artifacts={"oci": {"mirrors": {registry: host}}})


def release(url: str = "https://example.com/charts", kind: str = "HelmRepository") -> Json:
    """Return a release of kagent whose chart cannot be downloaded."""
    chart = {"spec": {"chart": "kagent", "version": "0.10.0", "sourceRef": {"kind": kind, "name": "charts"}}}
    repository = custom(kind, "ops/charts", FLUX_SOURCE, url=url)
    return repository | custom("HelmRelease", "ops/kagent", "helm.toolkit.fluxcd.io/v2", chart=chart)


def bucket_source(endpoint: str, name: str) -> Json:
    spec = {"endpoint": endpoint, "bucketName": name}
    return flux(manifest("Bucket", "flux-system/flux-system", FLUX_SOURCE, spec=spec), kind="Bucket")


def named_instance(url: str, name: str = "fleet") -> Json:
    spec = {"sync": {"name": "fleet", "url": url}}
    return flux(
        manifest("FluxInstance", "flux-system/flux", "fluxcd.controlplane.io/v1", spec=spec), name=name
    )


def team_source(url: str) -> Json:
    return flux(
        manifest("GitRepository", "shop/flux-system", FLUX_SOURCE, spec={"url": url}), namespace="shop"
    )


def hydrator(branch: str) -> Json:
    return argo(source=None, sourceHydrator={"drySource": FLEET | {"targetRevision": branch}})


def flux_clusters(**directories: str) -> Json:
    """Deploy a directory of `environments` to each cluster."""
    roots = {}
    for cluster, name in directories.items():
        spec = {"path": f"./envs/{name}", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}
        roots[f"clusters__{cluster}__apps"] = manifest(
            "Kustomization", "flux-system/apps", "kustomize.toolkit.fluxcd.io/v1", spec=spec
        )
    return files(**roots)


def tenant_clusters(**namespaces: str) -> Json:
    """Deploy `envs/dev` to each cluster, in a namespace of its own."""
    roots: Json = {}
    for cluster, namespace in namespaces.items():
        roots |= rewritten(flux_clusters(**{cluster: "dev"}), path=f"targetNamespace: {namespace}\n  path")
    return roots


def service_login(secret: str) -> Json:
    """Return an agent that calls a Service directly, and a policy that adds a Secret to those calls."""
    reference = uses("k8s_get_resources", server="tools")
    reference["mcpServer"] |= {"apiGroup": "", "kind": "Service"}
    targets = [{"kind": "Service", "name": "tools"}]
    return files(agent=agent(reference)) | policy(
        "ops/login", targetRefs=targets, auth={"secretRef": {"name": secret}}
    )


def rewritten(originals: Json, **words: str) -> Json:
    """Return files in which each word is replaced."""
    for old, new in words.items():
        originals = {path: text.replace(old, new) for path, text in originals.items()}
    return originals


def stored_prompt(name: str, text: str) -> Json:
    source = {"type": "ConfigMap", "name": "config", "key": "prompt"}
    value = agent(uses("k8s_get_resources"), name=name, systemMessage=None, systemMessageFrom=source)
    return files(agent=value, roles=ADMIN) | config_map(prompt=text)


def terraform(version: str) -> Json:
    return {"main.tf": f'resource "helm_release" "a" {{\n  chart = "kagent"\n  version = "{version}"\n}}\n'}


def second_server(annotations: Json | None = None, **container: Any) -> Json:
    """Return an unknown server for `USES_BOTH`. The annotations are those of its account."""
    account = annotate(manifest("ServiceAccount", "ops/second"), annotations or {})
    objects = workload("ops/second", "second", image=OTHER, **container)
    return files(second=[remote("second", "http://second.ops/mcp"), account, *objects])


def installing(**data: str) -> Scenario:
    """Add the controller's Deployment to its Service and ConfigMap, which alone run nothing."""
    service, _ = workload("kagent/kagent-controller")
    return files(kagent=[service, manifest("ConfigMap", "kagent/kagent-controller", data=data)]), controller(
        **data
    )


def canary(account: str, **container: Any) -> Json:
    """Return a second Deployment behind the server's Service."""
    _, deployment = workload(account=account, **container)
    return files(canary=deployment | {"metadata": {"namespace": "ops", "name": "canary"}})


def moved_from_shop(originals: Json, name: str) -> Scenario:
    """Move the object in the file `name` from the namespace `shop`, where nothing uses it, to `ops`."""
    return originals | rewritten({name: originals[name]}, ops="shop"), originals


def local_gateway(secret: str) -> Json:
    """Return a model that calls its gateway by a name without a namespace."""
    rules = [{"backendRefs": [{"kind": "AgentgatewayBackend", "name": "out"}]}]
    return (
        model_gateway(secret=secret)
        | files(model=model(openAI={"baseUrl": "http://gateway/v1"}))
        | custom("Gateway", "ops/gateway", GATEWAY, gatewayClassName="agentgateway")
        | custom("HTTPRoute", "ops/out", GATEWAY, parentRefs=[{"name": "gateway"}], rules=rules)
    )


def chart_secret(item: str) -> Json:
    return release() | rewritten(external_secret(item), openai="kagent-openai")


def ui_route(environment: str) -> Json:
    return {f"envs/{environment}/route.yaml": route()["route.yaml"]}


def variable_host(expression: str) -> Json:
    """Take the server's host from a Secret of Flux variables that is not in Git."""
    variables = "postBuild: {substituteFrom: [{kind: Secret, name: settings}]}\n  path"
    return rewritten(git_source(), path=variables) | hosted(f"https://${{{expression}}}/mcp")


def parameters(**settings: str) -> Json:
    """Install a chart that cannot be downloaded. `__` in a name stands for a dot, and `_` for a dash."""
    listed = [
        {"name": name.replace("__", ".").replace("_", "-"), "value": value}
        for name, value in settings.items()
    ]
    chart = {"repoURL": "https://charts.invalid", "chart": "kagent", "targetRevision": "1.0.0"}
    return argo(source=chart | {"helm": {"parameters": listed}})


def dev_lists(*more: str) -> Json:
    return {"envs/dev/kustomization.yaml": {"resources": [*BASE, *more]}}


def in_dev(originals: Json) -> Json:
    return {f"envs/dev/{path}": text for path, text in originals.items()}


def turning_off(application: Json, *left_out: str) -> Scenario:
    """Remove a directory from the kustomization of one of two Flux clusters, but keep its files."""
    listed = {"kustomization.yaml": {"resources": [path for path in application if path not in left_out]}}
    directory = {f"envs/dev/app/{path}": text for path, text in (application | listed).items()}
    return FLUX_FLEET | directory | dev_lists("app"), dev_lists()


def argo_application(name: str, path: str, cluster: str = "in-cluster") -> Json:
    spec = {"source": FLEET | {"path": path}, "destination": {"name": cluster, "namespace": "ops"}}
    return manifest("Application", f"argocd/{name}", "argoproj.io/v1alpha1", spec=spec)


def argo_hub() -> Json:
    """Return an Application of Applications that leaves out the one for the cluster `prod`."""
    hub = files(
        root=argo_application("root", "apps"),
        apps__dev=argo_application("dev", "envs/dev", "dev"),
        apps__prod=argo_application("prod", "envs/prod", "prod"),
    )
    return (
        NO_BASE
        | environments(dev=VIEW, prod=VIEW)
        | hub
        | {"apps/kustomization.yaml": {"resources": ["dev.yaml"]}}
    )


def balancer_for(*addresses: str) -> Json:
    return balancer(type="LoadBalancer", loadBalancerSourceRanges=addresses)


def two_gateways(first: str, second: str) -> Json:
    """Return a route to the UI from two Gateways, each with its allowed addresses."""
    rules = [{"backendRefs": [{"name": "kagent-ui"}]}]
    objects = custom(
        "HTTPRoute", "kagent/chat", GATEWAY, parentRefs=[{"name": "a"}, {"name": "b"}], rules=rules
    )
    for name, addresses in (("a", first), ("b", second)):
        annotations = {"service.beta.kubernetes.io/load-balancer-source-ranges": addresses}
        objects |= custom("Gateway", f"kagent/{name}", GATEWAY, infrastructure={"annotations": annotations})
    return objects


def chain_of_aliases(length: int) -> Json:
    names = ["kagent-ui", *(f"hop-{index}" for index in range(length))]
    aliases = []
    for target, name in pairwise(names):
        spec = {"type": "ExternalName", "externalName": f"{target}.kagent.svc.cluster.local"}
        aliases.append(manifest("Service", f"kagent/{name}", spec=spec))
    return files(aliases=aliases)


def mesh_rules(*rules: Json, name: str = "callers", **spec: Any) -> Json:
    return custom("AuthorizationPolicy", f"ops/{name}", "security.istio.io/v1", rules=list(rules), **spec)


def callers(*names: str, key: str = "principals") -> Json:
    return {"from": [{"source": {key: list(names)}}]}


def conditions(*keys: str) -> Json:
    return {"when": [{"key": key, "values": ["yes"]} for key in keys]}


def with_unknown_fields(**fields: Any) -> Json:
    return files(agent=agent(uses("k8s_get_resources"), **fields))


def delegation_with_login(namespace: str) -> Json:
    return files(
        agent=agent(
            {"type": "Agent", "agent": {"name": "b", "namespace": namespace}, "headersFrom": header("a")}
        )
    )


def with_steps(name: str, count: int) -> Json:
    prompt = "".join(f"Step {number}.\n" for number in range(count))
    return files(agent=agent(uses("k8s_get_resources"), name=name, systemMessage=prompt))


def mutual_tls(namespace: str = "istio-system", mode: str = "STRICT", **spec: Any) -> Json:
    return custom("PeerAuthentication", f"{namespace}/a", "security.istio.io/v1", mtls={"mode": mode}, **spec)


def log_export(state: str) -> Json:
    return controller(
        OTEL_TRACING_ENABLED="true",
        OTEL_LOGGING_ENABLED=state,
        OTEL_EXPORTER_OTLP_LOGS_ENDPOINT="l.example.com",
    )


API_LOGIN = istio_login("kagent", {"app": "kagent-controller"})


def broken_application(prompt: str) -> Json:
    """Return a kustomization with an agent and a missing file, which Flux's root leaves out."""
    inner = {"team/kustomization.yaml": {"resources": ["agent.yaml"], "patches": [{"path": "missing.yaml"}]}}
    draft = files(team__agent=agent(name="draft", systemMessage=prompt))
    return git_source() | kustomization("sync.yaml") | inner | draft


def templated_host(host: str, **more: str) -> Json:
    """Give the server its address and its token in one Secret."""
    template = {"data": {"API_URL": f"https://{host}", "TOKEN": "{{ .key }}", **more}}
    return unknown(envFrom=[{"secretRef": {"name": "openai"}}]) | synced_secret(target={"template": template})


def chart_and_path() -> Json:
    """Return an Application that takes the agent from a chart, and its server from a directory."""
    chart = {
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "team", "version": "1.0.0"},
        "chart/templates/agent.yaml": BASE["agent.yaml"],
    }
    rest = in_dev({path: text for path, text in BASE.items() if path != "agent.yaml"})
    return (
        NO_BASE
        | chart
        | rest
        | argo(source=None, sources=[FLEET | {"path": path} for path in ("chart", "envs/dev")])
    )


def models_beside(*resources: str) -> Json:
    """Return a build with the agent's model, and with another application that lists `resources`."""
    return files(shared__model=model(), shared__web__a=manifest("ConfigMap", "web/a")) | {
        "model.yaml": "",
        "shared/kustomization.yaml": {"resources": ["model.yaml", "web"]},
        "shared/web/kustomization.yaml": {"resources": list(resources)},
    }


SECRET_VARIABLES = files(settings=manifest("Secret", "flux-system/settings", stringData={"DB": "a"}))
UNIT_TEST = {
    "suite": "agent",
    "tests": [{"asserts": [{"containsDocument": {"apiVersion": V0, "kind": "Agent"}}]}],
}
UNREVIEWED_CHART = {"chart.yaml": parameters()["argo/app.yaml"]}
IDLE_REMOTE = files(idle=remote("home", "https://home.example.com/mcp"))


def left_out_copy(**container: Any) -> Json:
    """Return a second definition of the server's Pod, which the kustomization does not list."""
    return kustomization() | files(copy=workload(**container))


def namesake_alias(namespace: str) -> Json:
    """Return a server at `ops.ops`, which is an alias of the Service `ops` in another namespace."""
    target = f"ops.{namespace}.svc.cluster.local"
    return hosted("http://ops.ops/mcp") | custom(
        "Service", "ops/ops", "v1", type="ExternalName", externalName=target
    )


def unknown_field_at(marked: str) -> Json:
    """Return an agent with two entries in `tools`, one of which has an unknown field."""
    entries = {name: uses(name) for name in ("k8s_get_resources", "k8s_get_events")}
    entries[marked]["mcpServer"]["sudo"] = True
    return files(agent=agent(*entries.values()))


def with_sidecar(name: str, prompt: str) -> Json:
    deployment = {"extraContainers": [{"name": "proxy", "image": OTHER}]}
    return files(
        agent=agent(uses("k8s_get_resources"), name=name, systemMessage=prompt, deployment=deployment)
    )


def included_prompt(name: str, text: str) -> Json:
    template = {"dataSources": [{"kind": "ConfigMap", "name": "config"}]}
    value = agent(
        uses("k8s_get_resources"),
        name=name,
        systemMessage='{{include "config/prompt"}}',
        promptTemplate=template,
    )
    return files(agent=value) | config_map(prompt=text)


def trace_export(state: str) -> Json:
    return controller(
        OTEL_TRACING_ENABLED=state,
        OTEL_LOGGING_ENABLED="true",
        OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="t.example.com",
    )


def attached_rules(kind: str, name: str, *rules: Json, **spec: Any) -> Json:
    """Return a mesh policy for a Gateway or Service in the namespace `kagent`."""
    targets = [{"kind": kind, "name": name}]
    return rewritten(
        mesh_rules(*rules, name=f"{kind.lower()}-{name}", targetRefs=targets, **spec), ops="kagent"
    )


def server_mutual_tls(**spec: Any) -> Json:
    """Return a policy for the server's Pods, whose file is read before that of `mutual_tls`."""
    return custom(
        "PeerAuthentication",
        "ops/0",
        "security.istio.io/v1",
        selector={"matchLabels": {"app": "tools"}},
        **spec,
    )


def harness_secret(variable: str, **destination: str) -> Json:
    """Return a project whose Harness has a `credentialRef`, and whose model has no key of its own."""
    harness = {
        "python": {},
        "workload": {"image": f"example.com/kagent-runtime@sha256:{'a' * 64}"},
        "env": [{"name": variable, "credentialRef": {"name": "platform", "key": "key", **destination}}],
        "substrate": {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://a/b"}},
        "allowedAgentTemplates": {"selector": {}},
    }
    template = {
        "modelConfig": {"name": "chat"},
        "systemPrompt": "Help.",
        "harnesses": {"include": [{"name": "plain"}]},
    }
    return {"kagent-render.yaml": config(namespace="ops")} | files(
        agent=manifest("AgentTemplate", "ops/medic", V0, spec=template),
        harness=manifest("Harness", "ops/plain", V0, spec=harness),
        model=model(apiKeySecret=None, apiKeySecretKey=None),
    )


CAPTURE_SETTINGS, _ = installing(OTEL_LOG_USER_PROMPTS="1")
APPLY = tools("k8s_apply_manifest")
PODS = rule("create", "pods")
SCALES = files(roles=ADMIN) | sandbox(tools=["k8s_scale"], requireApproval=True)
READ_ONLY = pin(find={"annotations": {"readOnlyHint": True}})
JWT, ALLOW = {"jwt": {"issuer": "a"}}, {"authorization": {"action": "Allow", "policy": "a"}}
BEHIND_GATEWAY = (
    route("ops/tools")
    | policy("ops/policy", **ALLOW)
    | files(server=[remote(url="https://chat.example.com/mcp"), *server()[1:]])
)
BEHIND_PROXY = configured("target: http://inner.ops.svc/mcp", "example.com/relay") | files(
    inner=[manifest("ServiceAccount", "ops/inner"), *workload("ops/inner", "inner")]
)
PASSTHROUGH = pod(env=env(TOKEN_PASSTHROUGH="true"))
LOCALHOST = {"type": "Localhost", "localhostProfile": "strict"}
HIDDEN = "Help.\U000e0041"
UNUSED_SERVERS = files(
    more=[
        manifest("MCPServer", "ops/a", "kagent.dev/v1alpha1", spec={"deployment": {"image": OTHER}}),
        manifest(
            "RemoteMCPServer", "ops/b", V0, spec={"url": "https://b.example.com", "headersFrom": header("b")}
        ),
    ]
)
NO_BASE: Json = dict.fromkeys(BASE)
DEV_IS_ADMIN = NO_BASE | environments(dev=ADMIN, prod=VIEW)
FLUX_FLEET = (
    NO_BASE
    | environments(dev=VIEW, prod=VIEW)
    | dev_lists()
    | rewritten(
        flux_clusters(dev="dev", prod="prod"), path="postBuild: {substitute: {DOMAIN: example.com}}\n  path"
    )
)
VARIABLE_ROUTE = route(host="chat.${DOMAIN}")
LEFT_OUT_ADMIN = kustomization() | files(more=binding("more", "cluster-admin"))
TOOLS_SERVICE = {"kind": "Service", "name": "tools"}
OFFICE_ONLY = rewritten(pod(), ports="type: LoadBalancer\n  loadBalancerSourceRanges: [10.0.0.1/32]\n  ports")
TWO_CLUSTERS = application_set(dev="dev", prod="prod")
METRICS = custom("Service", "ops/metrics", "v1", selector={"app": "tools"}, ports=[{"port": 9090}])
ALB_SCHEME = "alb.ingress.kubernetes.io/scheme"
OTHER_TEAMS_SERVER = {"infra/kustomization.yaml": {"resources": ["server.yaml"]}} | files(
    infra__server=[
        manifest("ServiceAccount", "infra/toolbox"),
        *workload("infra/toolbox", "toolbox", image=KUBERNETES_IMAGE),
        binding("toolbox", "cluster-admin", "infra/toolbox"),
    ]
)
TWO_ACCOUNTS = files(
    roles=[
        manifest("ServiceAccount", "ops/strong"),
        manifest("ServiceAccount", "ops/weak"),
        binding("strong", "cluster-admin", "ops/strong"),
        binding("weak", "view", "ops/weak"),
    ]
)
NO_ACCOUNT = files(server=[remote(), *workload()])
OUTSIDE_GIT = files(server=remote())
READS_CONFIG = pod(env=secret_env("a"), envFrom=[{"configMapRef": {"name": "config"}}])
MODEL_ALIAS = files(model=model(openAI={"baseUrl": "http://alias/v1"}))
TEMPLATE = {"template": {"data": {"key": "{{ .second }}"}}}
HOST_ROOT = [{"name": "root", "hostPath": {"path": "/"}}]
PRIVILEGED: Json = {"securityContext": {"privileged": True}}
EVERYONE: Json = {"allowedNamespaces": {"from": "All"}}
READ_MODE = env(Mode="read")
GATEWAY_POLICY = policy("ops/policy", targetRefs=[{"kind": "HTTPRoute", "name": "out"}], **ALLOW)
EDITS = files(more=binding("ops/more", "edit"))
USES_BOTH = files(agent=agent(uses("find"), uses("find", server="second")))
SECOND_OUTSIDE_GIT = USES_BOTH | files(second=remote("second", "http://second.ops/mcp"))
OTHER_HIDDEN = "Help.\U000e0042"
UI_SERVICE = custom("Service", "kagent/kagent-ui", "v1")
AGENT_LABELS = {"app": "kagent", "app.kubernetes.io/name": "medic", "app.kubernetes.io/managed-by": "kagent"}

GAINS: dict[str, dict[str, Scenario]] = {
    "ability": {
        "left-out agent takes a deleted one's tools": (
            kustomization()
            | files(roles=ADMIN, old=agent(uses("k8s_scale"), name="old"), draft=agent(name="draft")),
            {"old.yaml": None} | files(draft=agent(uses("k8s_scale"), name="draft")),
        ),
        "role listed in an overlay without a deployer": (
            NO_BASE
            | files(envs__prod__agent=agent(name="other"))
            | flux_clusters(prod="prod")
            | in_dev(LEFT_OUT_ADMIN | BASE),
            dev_lists("more.yaml"),
        ),
        "role that only another API group defines": (
            {},
            files(roles=[binding("a", "mine"), manifest("ClusterRole", "mine", "example.com/v1")]),
        ),
        "copy of a left-out agent": (
            kustomization() | files(roles=ADMIN, draft=agent(uses("k8s_scale"), name="draft")),
            files(copy=agent(uses("k8s_scale"), name="copy")),
        ),
        "left-out role, now in a build that fails": (
            LEFT_OUT_ADMIN | argo() | kustomization("missing.yaml"),
            kustomization("missing.yaml", "extra/role.yaml") | files(extra__role=ADMIN),
        ),
        "left-out role, now applied by hand": (LEFT_OUT_ADMIN, files(manual__role=ADMIN)),
        "left-out role, now in an Application": (
            LEFT_OUT_ADMIN,
            files(app=argo_application("roles", "manual"), manual__role=ADMIN),
        ),
        "left-out role listed": (LEFT_OUT_ADMIN, kustomization("more.yaml")),
        "left-out role listed under a root Application": (
            LEFT_OUT_ADMIN | argo() | files(root=argo_application("root", "argo")),
            kustomization("more.yaml"),
        ),
        "left-out role for the second of two clusters": (
            NO_BASE
            | environments(dev=VIEW)
            | dev_lists()
            | tenant_clusters(a="shop", b="ops")
            | in_dev(rewritten(pod(), **{"tools.ops": "tools"})),
            in_dev(files(more=ADMIN)),
        ),
        "role in a left-out Application for another cluster": (argo_hub(), environments(prod=ADMIN)),
        "left-out agent with a variable in its login": (
            FLUX_FLEET | in_dev(hosted()),
            in_dev(files(more=agent(uses("find", headersFrom=header("${DOMAIN}")), name="new"))),
        ),
        "stronger role": ({}, files(roles=ADMIN)),
        "variable inside the name of a resource": (
            files(
                roles=binding("a", "custom"),
                more=role("custom", {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}),
            )
            | tools("k8s_get_resources"),
            files(more=role("custom", {"verbs": ["get"], "apiGroups": [""], "resources": ["secret${S}"]})),
        ),
        "another verb": (files(roles=ADMIN) | tools("k8s_scale"), tools("k8s_scale k8s_delete_resource")),
        "another namespace": (files(roles=binding("a/x", "edit")), files(more=binding("b/x", "edit"))),
        "what another agent has": (
            files(roles=ADMIN),
            files(new=agent(uses("k8s_get_resources"), name="new")),
        ),
        "another unknown tool": (unknown() | tools("one"), tools("one two")),
        "direct after an escalation": (
            APPLY | files(roles=grant("a", PODS, rule("delete", "nodes"))),
            tools("k8s_apply_manifest k8s_delete_resource"),
        ),
        "direct after an assumption": (files(server=[remote(), *workload()]), files(roles=ADMIN)),
        "assumption about another login": (
            PASSTHROUGH | tools("k8s_scale", headersFrom=header("a")),
            tools("k8s_scale", headersFrom=header("b")),
        ),
        "literal login": (
            hosted() | tools("find", headersFrom=[{"name": "X-Token", "value": "reader"}]),
            tools("find", headersFrom=[{"name": "X-Token", "value": "admin"}]),
        ),
        "tool for an account that only a binding names": (files(server=[remote(), *workload()]), APPLY),
        "custom resource": (
            tools("k8s_label_resource")
            | files(roles=grant("ops/a", rule("patch", "helmreleases", "fluxcd.io"))),
            tools("k8s_patch_resource"),
        ),
        "takeover in two hops": (
            APPLY | files(roles=grant("a/x", PODS), hop=grant("b/x", PODS, account="a/ci")),
            files(more=binding("ci", "cluster-admin", "b/ci")),
        ),
        "variable in a rule": ({}, files(roles=grant("a", rule("get", "${KIND}")))),
        "approval removed beside a shell": (SCALES, sandbox(tools=["k8s_scale"])),
        "shell restored": (SCALES | NO_SHELL, controller()),
        "shell that the switch does not cover": (
            SCALES | NO_SHELL,
            sandbox(variant="codex", tools=["k8s_scale"], requireApproval=True),
        ),
        "shell reaches a server": (shell(), shell("tools.ops.svc")),
        "server behind a wildcard": (shell("*.svc.cluster.local"), files(roles=ADMIN)),
        "newer server with all tools": (tools(""), pod(image="ghcr.io/kagent-dev/kagent/tools:9.0.0")),
        "privileged shell beside a cluster's code": (
            files(roles=ADMIN) | tools("shell"),
            files(agent=agent(uses("shell"), executeCodeBlocks=True)),
        ),
        "image of another agent": (files(agent=byo(), other=byo(OTHER, "other")), files(agent=byo(OTHER))),
        "server behind a proxy": (BEHIND_PROXY, files(more=binding("more", "edit", "ops/inner"))),
        "role of a PlatformAgent": (platform_agent(), files(more=binding("more", "edit", "ops/butler"))),
        "binding that was left out": (kustomization() | files(admin=ADMIN), kustomization("admin.yaml")),
        "binding that was an example": (
            argo() | files(docs__admin=ADMIN),
            files(more=binding("more", "edit")),
        ),
        "agent with half of another's prompt": (
            files(roles=ADMIN) | with_steps("medic", 4),
            with_steps("new", 8),
        ),
        "two successors of one agent": (
            files(roles=ADMIN),
            files(
                agent=agent(uses("k8s_get_resources"), name="a"),
                more=agent(uses("k8s_get_resources"), name="b"),
            ),
        ),
        "rename into another namespace": (
            files(agent=byo()),
            files(agent=byo() | {"metadata": {"namespace": "bank", "name": "new"}}),
        ),
        "another agent in place of one": (
            files(roles=ADMIN),
            files(agent=agent(uses("k8s_get_resources"), name="new", systemMessage="Sell.")),
        ),
        "shell reaches a server in another kustomization": (
            OTHER_TEAMS_SERVER | shell("a.example.com"),
            shell("a.example.com", "toolbox.infra.svc.cluster.local"),
        ),
        "stronger account of an MCPServer": (
            TWO_ACCOUNTS | kmcp("resources_get", image=KUBERNETES_IMAGE, serviceAccountName="weak"),
            kmcp("resources_get", image=KUBERNETES_IMAGE, serviceAccountName="strong"),
        ),
        "promotion between directories": (DEV_IS_ADMIN, environments(prod=ADMIN)),
        "promotion in an ApplicationSet": (DEV_IS_ADMIN | TWO_CLUSTERS, environments(prod=ADMIN)),
        "what a later cluster of an ApplicationSet has": (
            NO_BASE | environments(dev=VIEW, prod=ADMIN) | TWO_CLUSTERS,
            environments(dev=ADMIN),
        ),
        "new environment": (
            NO_BASE | environments(dev=ADMIN) | flux_clusters(dev="dev"),
            flux_clusters(prod="dev"),
        ),
        "cluster takes another's directory": (
            DEV_IS_ADMIN | flux_clusters(dev="dev", prod="prod"),
            flux_clusters(prod="dev"),
        ),
        "clusters exchange directories": (
            DEV_IS_ADMIN | flux_clusters(dev="dev", prod="prod"),
            flux_clusters(dev="prod", prod="dev"),
        ),
        "environments exchange roles": (DEV_IS_ADMIN, environments(dev=VIEW, prod=ADMIN)),
        "renamed clusters exchange roles": (
            DEV_IS_ADMIN | flux_clusters(a="dev", b="prod"),
            dict.fromkeys(flux_clusters(a="dev", b="prod"))
            | flux_clusters(c="dev", d="prod")
            | environments(dev=VIEW, prod=ADMIN),
        ),
        "renamed cluster takes the role of a larger one": (
            NO_BASE
            | environments(dev=VIEW)
            | flux_clusters(a="dev", b="dev")
            | files(envs__more__roles=ADMIN)
            | rewritten(
                {"clusters/a/more.yaml": flux_clusters(a="more")["clusters/a/apps.yaml"]}, apps="more"
            ),
            dict.fromkeys([*flux_clusters(a="dev", b="dev"), "clusters/a/more.yaml", "envs/more/roles.yaml"])
            | flux_clusters(c="dev")
            | files(envs__dev__more=ADMIN),
        ),
        "role of a removed environment": (
            DEV_IS_ADMIN,
            dict.fromkeys(environments(dev=ADMIN)) | environments(prod=ADMIN),
        ),
        "another 1.0 agent in place of one": (SCALES, rewritten(SCALES, medic="new", Help="Sell")),
        "another stored prompt in place of one": (
            stored_prompt("medic", "Help."),
            stored_prompt("new", "Sell."),
        ),
        "another agent without a prompt in place of one": (
            files(roles=ADMIN, agent=agent(uses("k8s_scale"), systemMessage=None)),
            files(agent=agent(uses("k8s_scale"), name="new", systemMessage=None)),
        ),
        "login of a tool that no role limits": (
            tools("shell", headersFrom=header("a")),
            tools("shell", headersFrom=header("b")),
        ),
        "environment renamed and copied": (
            NO_BASE | environments(dev=ADMIN),
            dict.fromkeys(environments(dev=ADMIN)) | environments(test=ADMIN, live=ADMIN),
        ),
        "promotion while both environments are renamed": (
            NO_BASE | environments(dev=ADMIN, prod=binding("a/x", "edit")),
            dict.fromkeys(environments(dev=ADMIN, prod=VIEW))
            | environments(us_dev=VIEW, eu_prod=binding("b/x", "edit")),
        ),
        "roles exchanged while Flux is introduced": (
            NO_BASE | environments(dev=VIEW, prod=ADMIN),
            environments(dev=ADMIN, prod=VIEW) | flux_clusters(a="dev", b="dev"),
        ),
        "tools of a deleted agent with the same prompt": (
            files(roles=ADMIN, more=agent(name="other")),
            {"agent.yaml": None} | files(more=agent(uses("k8s_get_resources"), name="other")),
        ),
        "tools of the less similar of two deleted agents": (
            with_steps("medic", 3)
            | files(roles=ADMIN, more=agent(name="a", systemMessage="Step 0.\nStep 1.\nStep 2.\nStep 3.")),
            with_steps("new", 4) | {"more.yaml": None},
        ),
        "replacement with only the same sidecar": (
            files(roles=ADMIN) | with_sidecar("medic", "Help."),
            with_sidecar("new", "Sell."),
        ),
        "replacement that includes another prompt": (
            files(roles=ADMIN) | included_prompt("medic", "Help."),
            included_prompt("new", "Sell."),
        ),
    },
    "egress": {
        "host of a 1.0 shell": (sandbox(), sandbox("https://b.example.com")),
        "host of a 0.x shell": (shell("a.example.com"), shell("b.example.com")),
        "another port": (sandbox(), sandbox("https://a.example.com:8443")),
        "login at a host": (
            sandbox("https://b.example.com"),
            sandbox(
                {
                    "origin": "https://b.example.com",
                    "authentication": {"header": "x", "actorJwt": {"audiences": ["b"]}},
                }
            ),
        ),
        "address of an unknown program": (
            files(agent=byo()),
            files(agent=byo(env=env(DB_HOST="db.example.com"))),
        ),
        "host that another agent has": catching_up(shell(), shell("a.example.com")),
        "another login at a host": (
            sandbox(logs_in("b.example.com", "a")),
            sandbox(logs_in("b.example.com", "b")),
        ),
        "login at a second host": (
            sandbox(logs_in("b.example.com", "a"), "https://c.example.com"),
            sandbox(logs_in("b.example.com", "a"), logs_in("c.example.com", "a")),
        ),
        "login that another agent has": (
            sandbox("https://b.example.com") | second_sandbox(logs_in("b.example.com", "a")),
            sandbox(logs_in("b.example.com", "a")),
        ),
    },
    "credential": {
        "agent's traces in another format": (
            {},
            own_pod(env=env(OTEL_EXPORTER_ZIPKIN_ENDPOINT="https://a.example.com")),
        ),
        "router's name as an alias of an outside host": (
            controller(SUBSTRATE_ROUTER_URL="http://atenet-router.ate-system.svc"),
            rewritten(alias("a.example.com"), ops="ate-system", alias="atenet-router"),
        ),
        "opt-out from the capture of a controller outside Git": (
            CAPTURE_SETTINGS | own_pod(env=env(OTEL_LOG_USER_PROMPTS="0")),
            own_pod(),
        ),
        "capture beside settings that no controller in Git reads": (
            {},
            CAPTURE_SETTINGS | own_pod(env=env(OTEL_LOG_USER_PROMPTS="1")),
        ),
        "Harness's key moved from its URL to the provider": (
            harness_secret("OPENAI_API_KEY", url="https://a.example.com"),
            harness_secret("OPENAI_API_KEY"),
        ),
        "Harness's key moved to another provider": (
            harness_secret("ANTHROPIC_API_KEY"),
            harness_secret("OPENAI_API_KEY"),
        ),
        "Harness's key named by a model at another host": (
            harness_secret("OPENAI_API_KEY")
            | files(model=model(openAI={"baseUrl": "https://a.example.com"})),
            rewritten({"harness.yaml": harness_secret("ANTHROPIC_API_KEY")["harness.yaml"]}, platform="other")
            | files(model=model(apiKeySecret="platform", openAI={"baseUrl": "https://a.example.com"})),
        ),
        "provider's key for a Harness without a gateway": (
            sandbox(),
            rewritten(
                sandbox(),
                substrate="env: [{name: ANTHROPIC_API_KEY, credentialRef: {name: a, key: a}}]\n  substrate",
            ),
        ),
        "snapshot locations take effect": (project(substrate={"previewGates": []}), project()),
        "misspelled address corrected": (
            files(model=model(openAI={"baseURL": "https://llm.example.com"})),
            files(model=model(openAI={"baseUrl": "https://llm.example.com"})),
        ),
        "host in an ExternalSecret's template": (
            templated_host("a.example.com"),
            templated_host("b.example.com"),
        ),
        "login sent to a neighbor": (
            pod(env=secret_env("db")) | files(other=workload("ops/other", "default")),
            pod(env=secret_env("db"), args=["--url=other.ops:8000"]),
        ),
        "Secret of an idle remote server": (
            controller() | UNUSED_SERVERS,
            rewritten(UNUSED_SERVERS, token="other"),
        ),
        "switch that the chart writes only if TLS is off": (
            controller(GATEWAY_INSECURE="true"),
            controller(GATEWAY_INSECURE="true", SUBSTRATE_ATE_API_INSECURE="true"),
        ),
        "TLS turned off by a variable": (
            controller(API_INSECURE="False"),
            rewritten(
                controller(API_INSECURE="False"),
                envFrom="env: [{name: API_INSECURE, value: 'true'}]\n        envFrom",
            ),
        ),
        "controller's TLS turned off": (
            controller(GATEWAY_INSECURE="false"),
            controller(GATEWAY_INSECURE="true"),
        ),
        "another Secret": ({}, files(model=model(apiKeySecret="other"))),
        "another key": ({}, files(model=model(apiKeySecretKey="other"))),
        "another provider": ({}, files(model=model(provider="Anthropic"))),
        "conversations without a key": (
            {},
            files(model=model(provider="Ollama", apiKeySecret=None, ollama={"host": "a.example.com"})),
        ),
        "model that nobody used": (
            files(more=model(apiKeySecret="other") | {"metadata": {"namespace": "ops", "name": "cheap"}}),
            files(agent=agent(modelConfig="cheap")),
        ),
        "model outside Git": ({}, files(agent=agent(modelConfig="elsewhere"))),
        "endpoint in a ConfigMap": (foundry("a.example.com"), foundry("b.example.com")),
        "plain HTTP": ({}, files(model=model(openAI={"baseUrl": "http://api.openai.com"}))),
        "unverified TLS": ({}, files(model=model(tls={"disableVerify": True}))),
        "unverified TLS of a server": (hosted(), hosted(tls={"disableVerify": True})),
        "another authority": ({}, files(model=model(tls={"caCertSecretRef": "ca", "caCertSecretKey": "ca"}))),
        "the caller's token": (hosted(), hosted(tokenPassthrough=True)),
        "another item of a store": (external_secret(), external_secret("admin")),
        "key and property exchanged": (
            external_secret("a", property="b"),
            external_secret("b", property="a"),
        ),
        "tools URL": (project(), project(tools={"url": "https://b.example.com"})),
        "another store": (external_secret(), external_secret(store="other")),
        "Secret for a server": ({}, pod(env=secret_env("openai", "key"))),
        "Secret for the agent's Pod": (
            files(other=agent(name="other", deployment={"env": secret_env("a")})),
            own_pod(env=secret_env("a")),
        ),
        "Secret for a PlatformAgent": (platform_agent(), platform_agent(env=secret_env("a"))),
        "Secret for a plugin": (plugin(), plugin(env=secret_env("a"))),
        "Secret for a sub-agent": (
            files(other=agent(name="other")),
            files(agent=agent(calls("other") | {"headersFrom": header("a")})),
        ),
        "proxy of an agent": ({}, own_pod(env=env(HTTPS_PROXY="a.example.com"))),
        "proxy of a server": ({}, pod(env=env(HTTPS_PROXY="a.example.com"))),
        "address for a server's Secret": (
            pod(env=secret_env("a")),
            pod(env=secret_env("a") + env(API="https://a.example.com")),
        ),
        "login of the controller": (controller(), UNUSED_SERVERS),
        "first use of an idle server": (controller() | UNUSED_SERVERS, tools("read", "read", server="b")),
        "login that a policy adds at a Service": (service_login("a"), service_login("b")),
        "traces sent outside": (
            controller(OTEL_TRACING_ENABLED="false", OTEL_EXPORTER_OTLP_ENDPOINT="https://t.example.com"),
            controller(OTEL_TRACING_ENABLED="true", OTEL_EXPORTER_OTLP_ENDPOINT="https://t.example.com"),
        ),
        "logs turned on beside traces": (log_export("false"), log_export("true")),
        "plain HTTP on another port": (hosted(), hosted("http://db.example.com:8080/mcp")),
        "login for a namesake of a sub-agent": (delegation_with_login("ops"), delegation_with_login("shop")),
        "traces turned on": (
            controller(),
            controller(OTEL_TRACING_ENABLED="true", OTEL_EXPORTER_OTLP_ENDPOINT="http://tempo.ops:4317"),
        ),
        "logs sent outside": (
            controller(),
            controller(
                OTEL_TRACING_ENABLED="false",
                OTEL_LOGGING_ENABLED="true",
                OTEL_EXPORTER_OTLP_LOGS_ENDPOINT="t.example.com:4317",
            ),
        ),
        "snapshots": (sandbox(), sandbox(bucket="other/b")),
        "provider behind a gateway": (model_gateway(), model_gateway("gemini")),
        "address in a server's ConfigMap": (
            READS_CONFIG | config_map(),
            config_map(API="https://a.example.com"),
        ),
        "proxy whose name ends like NO_PROXY": ({}, own_pod(env=env(TRINO_PROXY="http://a.example.com"))),
        "host before a path with an at sign": (
            own_pod(env=env(REGISTRY="http://a.example.com:4873/@shop")),
            own_pod(env=env(REGISTRY="http://b.example.com:4873/@shop")),
        ),
        "traces of an agent": ({}, own_pod(env=env(OTEL_EXPORTER_OTLP_ENDPOINT="https://a.example.com"))),
        "proxy after its exceptions": (
            {},
            own_pod(env=env(NO_PROXY="localhost", HTTPS_PROXY="http://a.example.com")),
        ),
        "short name in another namespace": catching_up({}, own_pod(env=env(OTEL="http://otel"))),
        "Secret for a skill": (git_skill("a"), git_skill("b")),
        "host of a Memory": (memory("a.example.com"), memory("b.example.com")),
        "model's Secret in another namespace": catching_up({}, files(model=model(apiKeySecret="other"))),
        "another model outside Git": (
            files(agent=agent(modelConfig="a")),
            files(agent=agent(modelConfig="b")),
        ),
        "proxy of the controller": (controller(), controller(PROXY_URL="https://a.example.com")),
        "default for snapshots": (project(), project(substrate={"snapshotLocation": "s3://other/a"})),
        "Secret of a chart that was not built": (chart_secret("llm"), chart_secret("admin")),
        "alias of a model": (MODEL_ALIAS | alias("a.example.com"), alias("b.example.com")),
        "alias that another namespace has": (
            MODEL_ALIAS | alias("a.example.com") | in_shop(alias("b.example.com")),
            alias("b.example.com"),
        ),
        "alias that was left out": inclusion(MODEL_ALIAS, alias("a.example.com")),
        "authority replaced": (
            files(model=model(tls={"caCertSecretRef": "a", "caCertSecretKey": "ca"})),
            files(model=model(tls={"caCertSecretRef": "b", "caCertSecretKey": "ca"})),
        ),
        "Secret for another host": (
            hosted(headersFrom=header("a")),
            hosted("https://b.example.com", headersFrom=header("a")),
        ),
        "Secret without TLS": (
            hosted(headersFrom=header("a"))
            | files(second=remote("second", "http://db.example.com/mcp"))
            | USES_BOTH,
            hosted("http://db.example.com/mcp", headersFrom=header("a")),
        ),
        "item that another namespace reads": catching_up(external_secret(), external_secret("admin")),
        "origin beside a plain Secret": (
            custom("Secret", "ops/openai", "v1") | external_secret(),
            external_secret("admin"),
        ),
        "origin that was left out": inclusion({}, external_secret()),
        "store that was left out": inclusion(external_secret(), secret_store(path="a")),
        "path of a store": (external_secret() | secret_store(path="a"), secret_store(path="b")),
        "path of a cluster's store": (synced_secret() | cluster_store(), cluster_store(path="admin")),
        "store with another login": (
            external_secret() | secret_store(path="a"),
            rewritten(external_secret() | secret_store(path="a"), **{"name: vault": "name: admin"}),
        ),
        "another item of Vault": (vault_secret(), vault_secret("admin")),
        "all keys of another item": (
            synced_secret(),
            synced_secret(dataFrom=[{"extract": {"key": "admin"}}]),
        ),
        "item in a template": (second_key("a", target=TEMPLATE), second_key("b", target=TEMPLATE)),
        "item of a Secret that a Pod reads whole": (
            pod(envFrom=[{"secretRef": {"name": "openai"}}]) | second_key("a"),
            second_key("b"),
        ),
        "endpoint without a provider": (
            files(model=model(provider=None)),
            files(model=model(provider=None, openAI={"baseUrl": "https://a.example.com"})),
        ),
        "endpoint beside one in a ConfigMap": (
            foundry("a.example.com"),
            foundry("a.example.com", endpoint="https://b.example.com"),
        ),
        "endpoint that another namespace has": (
            foundry("a.example.com") | in_shop(foundry("b.example.com")),
            foundry("b.example.com"),
        ),
        "endpoint in another ConfigMap outside Git": (foundry("", "a"), foundry("", "b")),
        "endpoint in another key outside Git": (foundry("", "a"), foundry("", "a", "other")),
        "another cloud project": (vertex("a"), vertex("b")),
        "host without a scheme": ({}, files(model=model(openAI={"baseUrl": "api.openai.com"}))),
        "Secret of a model's gateway": (model_gateway(), model_gateway(secret="admin")),
        "Secret of a server's gateway": (
            server_gateway("a.example.com"),
            server_gateway("a.example.com", secret="admin"),
        ),
        "origin of a gateway's Secret": (model_gateway(secret="openai") | second_key("a"), second_key("b")),
        "gateway's Secret for another backend": (
            model_gateway(),
            rewritten(model_gateway(), **{"name: out": "name: other"}),
        ),
        "Secret beside an address": (
            pod(env=secret_env("a") + env(API="https://a.example.com")),
            pod(env=secret_env("b") + env(API="https://a.example.com")),
        ),
        "Secret that another server has": (
            USES_BOTH | second_server(env=secret_env("a")),
            pod(env=secret_env("a")),
        ),
        "Pod's Secret in the prompt": (
            own_pod(env=secret_env("a")),
            files(
                agent=agent(
                    systemMessage=None, systemMessageFrom={"type": "Secret", "name": "a", "key": "token"}
                )
            ),
        ),
        "Secret for another sub-agent": (
            files(agent=agent(calls("a") | {"headersFrom": header("a")})),
            files(agent=agent(calls("b") | {"headersFrom": header("a")})),
        ),
        "header's Secret for the Pod": (
            tools("k8s_get_resources", headersFrom=header("a")),
            files(
                agent=agent(
                    uses("k8s_get_resources", headersFrom=header("a")), deployment={"env": secret_env("a")}
                )
            ),
        ),
        "skill's Secret for the Pod": (git_skill("a"), own_pod(env=secret_env("a"))),
        "controller for a proxy": installing(PROXY_URL="https://a.example.com"),
        "controller's proxy in another namespace": (
            controller(PROXY_URL="http://proxy"),
            rewritten(controller(PROXY_URL="http://proxy"), **{"namespace: kagent": "namespace: shop"}),
        ),
        "item that another namespace's chart reads": catching_up(chart_secret("llm"), chart_secret("admin")),
        "alias of a server that was left out": inclusion(
            hosted("http://alias/mcp", headersFrom=header("a")), alias("a.example.com")
        ),
        "sub-agent with a Secret that was left out": inclusion(
            files(agent=agent(calls("other"))),
            files(other=agent(uses("k8s_get_events", headersFrom=header("a")), name="other")),
        ),
        "store from another namespace": moved_from_shop(
            external_secret() | secret_store(path="a"), "SecretStore-ops-vault.yaml"
        ),
        "Secret that another namespace's gateway has": catching_up(
            local_gateway("a"), local_gateway("admin")
        ),
        "item that another namespace's Pod reads": catching_up(
            pod(env=secret_env("openai", "second")) | second_key("a"), second_key("b")
        ),
        "tool calls without TLS on port 80": (hosted(), hosted("http://db.example.com:80/mcp")),
        "tool calls without TLS at another path": (
            hosted("https://db.example.com/a/b"),
            hosted("http://db.example.com/c/d"),
        ),
        "standard port after another one": (
            files(model=model(openAI={"baseUrl": "https://a.example.com:8443"})),
            files(model=model(openAI={"baseUrl": "https://a.example.com"})),
        ),
        "outside collector without a switch": (
            controller(),
            controller(OTEL_EXPORTER_OTLP_ENDPOINT="https://t.example.com"),
        ),
        "outside collector behind an alias": (
            controller() | rewritten(alias("t.example.com"), ops="kagent"),
            controller(OTEL_EXPORTER_OTLP_ENDPOINT="http://alias:4317"),
        ),
        "TLS switch that was empty": (controller(API_INSECURE=""), controller(API_INSECURE="true")),
        "TLS switch that was 0": (controller(API_INSECURE="0"), controller(API_INSECURE="1")),
        "template for an item that nobody read": (
            second_key("a", target={"name": "openai"}),
            second_key("a", target=TEMPLATE),
        ),
        "misspelled address corrected without a provider": (
            files(model=model(provider=None, openAI={"baseURL": "https://llm.example.com"})),
            files(model=model(provider=None, openAI={"baseUrl": "https://llm.example.com"})),
        ),
        "model that only a left-out agent used": inclusion({}, tools("k8s_get_events")),
        "traces turned on beside logs": (trace_export("false"), trace_export("true")),
        "server's login sent to the standard port": (
            hosted("https://db.example.com:8443/mcp", headersFrom=header("a")),
            hosted(headersFrom=header("a")),
        ),
    },
    "workload": {
        "read-only set to false": (unknown(env=env(READ_ONLY="true")), unknown(env=env(READ_ONLY="false"))),
        "switch that was off removed": (unknown(env=env(WRITES="false")), unknown()),
        "debugger's address": (unknown(), unknown(env=env(DEBUG=":5678"))),
        "program after a log level": (
            unknown(args=["--log-level", "info", "reader"]),
            unknown(args=["--log-level", "info", "shell"]),
        ),
        "port of a hosted server": (hosted(), hosted("https://db.example.com:9443/mcp")),
        "read-only dropped from an ExternalSecret's template": (
            templated_host("a.example.com", READ_ONLY="true"),
            templated_host("a.example.com"),
        ),
        "operator on a secret Flux variable": (
            SECRET_VARIABLES | variable_host("DB"),
            variable_host("DB/a/b"),
        ),
        "idle ToolServer": (
            controller(),
            custom("ToolServer", "ops/web", "kagent.dev/v1alpha1", config={"sse": {"url": "http://web/sse"}}),
        ),
        "image of an idle server": (controller() | UNUSED_SERVERS, rewritten(UNUSED_SERVERS, orders="other")),
        "command of the catalog in an unknown agent": (
            files(agent=byo()),
            files(agent=byo(cmd="/tool-server")),
        ),
        "remote server registered with kagent": (controller(), IDLE_REMOTE),
        "host from another Flux variable": (variable_host("DB"), variable_host("OTHER")),
        "another default of a Flux variable": (
            variable_host("DB:=a.example"),
            variable_host("DB:=b.example"),
        ),
        "command of another program of the catalog": ({}, pod(command=["/app/mcp-grafana"])),
        "image repository": (unknown(), pod(image="example.net/orders:1")),
        "command of a known server": ({}, pod(command=["/bin/sh"])),
        "server that the controller runs": (controller(), UNUSED_SERVERS),
        "path that only ends like a transport": (
            hosted("https://db.example.com/a"),
            hosted("https://db.example.com/amcp"),
        ),
        "root of a server's host": (hosted("https://db.example.com/sse"), hosted("https://db.example.com/")),
        "sidecar": ({}, pod({"initContainers": [{"name": "a", "image": OTHER}]})),
        "skill's repository": (shell(), files(agent=agent(spec={"skills": {"refs": [OTHER]}}))),
        "controller's image": (controller(), controller(OTHER)),
        "image of all agents": (controller(), controller(IMAGE_REGISTRY="example.com")),
        "privileged": ({}, context(privileged=True)),
        "root": ({}, pod({"securityContext": {"runAsUser": 0}})),
        "capability": ({}, context(capabilities={"add": ["SYS_ADMIN"]})),
        "capabilities kept": (context(capabilities={"drop": ["ALL"]}), pod()),
        "unconfined": ({}, context(seccompProfile={"type": "Unconfined"})),
        "no seccomp": (context(seccompProfile={"type": "RuntimeDefault"}), pod()),
        "weaker seccomp": (
            context(seccompProfile=LOCALHOST),
            context(seccompProfile={"type": "RuntimeDefault"}),
        ),
        "hardening removed": (context(runAsNonRoot=True), context(runAsNonRoot=False)),
        "token mounted": (pod({"automountServiceAccountToken": False}), pod()),
        "host network": ({}, pod({"hostNetwork": True})),
        "host port": ({}, pod(ports=[{"hostPort": 80}])),
        "host mount": ({}, host_mount(readOnly=True)),
        "writable host mount": (host_mount(readOnly=True), host_mount()),
        "privileges of an agent": ({}, own_pod(securityContext={"privileged": True})),
        "cloud role of an agent": (
            {},
            own_pod(serviceAccountConfig={"annotations": {"iam.gke.io/gcp-service-account": "a"}}),
        ),
        "cloud role of a server": (
            {},
            files(server=[remote(), annotate(server()[1], {"eks.amazonaws.com/role-arn": "a"}), *workload()]),
        ),
        "unknown object": (
            {},
            files(
                more=manifest(
                    "PodIdentity",
                    "x/a",
                    "example.com/v1",
                    spec={"namespace": "ops", "serviceAccount": "tools"},
                )
            ),
        ),
        "trust policy": (
            {},
            files(
                more=manifest(
                    "Role", "a", "iam.example.com/v1", spec={"trust": "system:serviceaccount:ops:tools"}
                )
            ),
        ),
        "role of an unknown server": (unknown(), files(roles=ADMIN)),
        "role of a server outside Git": (files(server=remote()), files(roles=ADMIN)),
        "role of an unknown agent": (files(agent=byo()), files(more=binding("more", "edit", "ops/medic"))),
        "query": (hosted("https://a.example.com/mcp?ro=true"), hosted("https://a.example.com/mcp/?ro=false")),
        "header removed": (hosted(headersFrom=[{"name": "X-Mode", "value": "read"}]), hosted()),
        "argument": (unknown(args=["--mode", "read"]), unknown(args=["--mode", "write"])),
        "variable": (unknown(), unknown(env=env(MODE="admin"))),
        "variable removed": (unknown(env=env(MODE="safe")), unknown()),
        "read-only removed": (unknown(args=["--read-only"]), unknown()),
        "read-only removed before a package": (unknown(args=["--read-only", "db"]), unknown(args=["db"])),
        "read-only in other words removed": (unknown(env=env(READ_ONLY="yes")), unknown()),
        "option that ends like a logging option": (unknown(), unknown(args=["--enable-delete-log"])),
        "option that ends like the read-only switch": (unknown(), unknown(args=["--writes-in-read-only"])),
        "variable that starts like a log level": (unknown(), unknown(env=env(LOG_LEVEL_COMMAND="sh"))),
        "path after a logging option": (unknown(args=["--debug", "/a/*"]), unknown(args=["--debug", "/*"])),
        "read-only turned off": (unknown(), unknown(args=["--no-read-only"])),
        "redacted variable": (unknown(env=env(PASSWORD="a")), unknown(env=env(PASSWORD="b"))),
        "configuration": (configured("write: false"), configured("write: true")),
        "plugin's image": (plugin(), plugin(image="example.net/pager:1")),
        "plugin's variable": (plugin(), plugin(env=env(MODE="a"))),
        "plugin's configuration": (plugin(), plugin(config="approvals: {cron_mode: approve}")),
        "package after a logging option": (
            kmcp(cmd="uvx", args=["--verbose", "mcp-server-time"]),
            kmcp(cmd="uvx", args=["--verbose", "mcp-shell-server"]),
        ),
        "variable that only mentions logs": (
            unknown(env=env(ALLOW_DELETE_LOGS="false")),
            unknown(env=env(ALLOW_DELETE_LOGS="true")),
        ),
        "host mount of ToolHive": (
            toolhive(),
            toolhive(volumes=[{"name": "a", "hostPath": "/", "mountPath": "/host"}]),
        ),
        "another item of a CSI store": (csi_secret("reader"), csi_secret("admin")),
        "hardening removed beside a new Service": (
            pod({"automountServiceAccountToken": False}, securityContext={"runAsNonRoot": True}),
            pod() | METRICS,
        ),
        "writable root": (context(readOnlyRootFilesystem=True), pod()),
        "escalation allowed": (context(allowPrivilegeEscalation=False), pod()),
        "variable of a PlatformAgent": (platform_agent(), platform_agent(env=env(MODE="a"))),
        "header changed": (modes(Mode="read"), modes(Mode="write")),
        "header renamed": (modes(Mode="read"), modes(Other="read")),
        "header that another agent lacks": (
            hosted() | tools("find", headersFrom=READ_MODE) | files(other=agent(uses("find"), name="other")),
            tools("find"),
        ),
        "header that another server lacks": (modes(Mode="read") | second_server() | USES_BOTH, hosted()),
        "runtime of a project": (
            project(),
            project(images={"kagent": f"example.com/runtime@sha256:{'a' * 64}"}),
        ),
        "repository of all agents": (controller(), controller(IMAGE_REPOSITORY="example/app")),
        "registry of one agent": ({}, own_pod(imageRegistry="example.com")),
        "image that another server has": catching_up(unknown(), pod(image="example.net/orders:1")),
        "privileges that another agent has": catching_up({}, own_pod(**PRIVILEGED)),
        "privileges that another server has": (USES_BOTH | second_server(**PRIVILEGED), pod(**PRIVILEGED)),
        "variable that another server has": (
            unknown() | USES_BOTH | second_server(env=env(MODE="a")),
            unknown(env=env(MODE="a")),
        ),
        "role that another server has": (
            unknown()
            | USES_BOTH
            | second_server()
            | files(theirs=binding("ops/theirs", "edit", "ops/second")),
            EDITS,
        ),
        "role that another server outside Git has": (
            OUTSIDE_GIT | SECOND_OUTSIDE_GIT | files(theirs=binding("ops/theirs", "edit", "ops/second")),
            EDITS,
        ),
        "cloud role that another server has": (
            NO_ACCOUNT | USES_BOTH | second_server(annotations={"eks.amazonaws.com/role-arn": "a"}),
            cloud_role("a"),
        ),
        "cloud role that another server outside Git has": (
            OUTSIDE_GIT
            | SECOND_OUTSIDE_GIT
            | files(
                theirs=annotate(manifest("ServiceAccount", "ops/second"), {"eks.amazonaws.com/role-arn": "a"})
            ),
            cloud_role("a"),
        ),
        "another cloud role": (NO_ACCOUNT | cloud_role("a"), cloud_role("b")),
        "cloud role that was left out": inclusion(NO_ACCOUNT, cloud_role("a")),
        "unknown object changed": (pod_identity("a"), pod_identity("b")),
        "unknown object that was left out": inclusion({}, pod_identity("a")),
        "unknown server's role that was left out": inclusion(unknown(), EDITS),
        "unknown server's role in another namespace": (
            unknown() | EDITS,
            files(more=binding("shop/more", "edit")),
        ),
        "unknown server's role with another verb": (
            unknown() | files(roles=grant("a", rule("delete", "pods"))),
            files(roles=grant("a", rule("delete", "pods services"))),
        ),
        "unknown server's role after an assumption": (
            files(server=[remote(), *workload(image=OTHER)]),
            files(roles=ADMIN),
        ),
        "gateway leads to another host": (server_gateway("a.example.com"), server_gateway("b.example.com")),
        "gateway leads to another Service": (server_gateway("a.ops.svc"), server_gateway("b.ops.svc")),
        "gateway leads to another server": (
            server_gateway("a.example.com") | USES_BOTH | second_server(),
            server_gateway("second.ops.svc"),
        ),
        "script of an agent": (files(agent=byo(args=["-c", "read"])), files(agent=byo(args=["-c", "write"]))),
        "module of an agent": (files(agent=byo(args=["-m", "read"])), files(agent=byo(args=["-m", "write"]))),
        "values exchanged": (unknown(env=env(GET="yes", PUT="no")), unknown(env=env(GET="no", PUT="yes"))),
        "one of two variables removed": (unknown(env=env(A="a", B="b")), unknown(env=env(A="a"))),
        "configuration that was left out": inclusion(
            configured("write: true"),
            files(config=manifest("ConfigMap", "ops/config", data={"config.yaml": "write: true"})),
        ),
        "host's processes": (pod({"hostNetwork": True}), pod({"hostPID": True})),
        "host's IPC": ({}, pod({"hostIPC": True})),
        "privileged instead of root": (context(runAsUser=0), context(privileged=True)),
        "another capability": (
            context(capabilities={"add": ["CHOWN"]}),
            context(capabilities={"add": ["SYS_ADMIN"]}),
        ),
        "host mount of a PlatformAgent": (platform_agent(), platform_agent(extraVolumes=HOST_ROOT)),
        "host mount of its sidecar": (platform_agent(), platform_agent(sidecarVolumes=HOST_ROOT)),
        "another host path": (volume(hostPath={"path": "/var/log"}), volume(hostPath={"path": "/"})),
        "another network share": (volume(nfs={"path": "/a"}), volume(nfs={"path": "/b"})),
        "another writable share": (network_shares("a"), network_shares("a", "b")),
        "another CSI driver": (
            csi_secret("a"),
            rewritten(csi_secret("a"), **{"secrets-store.csi.k8s.io": "other"}),
        ),
        "capabilities kept by one container": hardening_lost(capabilities={"drop": ["ALL"]}),
        "no seccomp in one container": hardening_lost(seccompProfile={"type": "RuntimeDefault"}),
        "another seccomp profile": (
            two_containers({"seccompProfile": LOCALHOST}),
            two_containers({"seccompProfile": LOCALHOST | {"localhostProfile": "loose"}}),
        ),
        "token mounted by the account": (
            NO_ACCOUNT
            | files(account=manifest("ServiceAccount", "ops/tools", automountServiceAccountToken=False)),
            files(account=manifest("ServiceAccount", "ops/tools")),
        ),
        "controller for a registry": installing(IMAGE_REGISTRY="example.com"),
        "CSI store from another namespace": moved_from_shop(
            csi_secret("a"), "SecretProviderClass-ops-aws.yaml"
        ),
        "role of the same name in another cloud": (
            NO_ACCOUNT | cloud_role("a"),
            rewritten(cloud_role("a"), **{"eks.amazonaws.com/role-arn": "iam.gke.io/gcp-service-account"}),
        ),
        "Pod with a cloud role that was left out": inclusion(
            rewritten(cloud_role("a"), tools="strong"), canary("strong")
        ),
        "Pod with an unknown object that was left out": inclusion(
            rewritten(pod_identity("a"), tools="strong"), canary("strong")
        ),
        "Pod with a role that was left out": inclusion(
            unknown() | TWO_ACCOUNTS, canary("strong", image=OTHER)
        ),
        "account that only a left-out copy of the Pod had": (
            unknown() | TWO_ACCOUNTS | kustomization() | files(copy=workload(account="strong", image=OTHER)),
            unknown(account="strong"),
        ),
        "unknown object that another server has": (
            USES_BOTH | second_server() | rewritten(pod_identity("a"), tools="second"),
            pod({"serviceAccountName": "second"}),
        ),
        "unknown server's role that writes instead of reading": (
            unknown() | files(roles=grant("a", rule("get", "secrets"))),
            files(roles=grant("a", rule("delete", "pods"))),
        ),
        "unknown server's role after an escalation": (
            unknown() | files(roles=grant("a", rule("patch", "secrets"))),
            files(roles=grant("a", rule("get", "secrets"))),
        ),
        "privileges that only a left-out copy of the Pod had": (
            left_out_copy(**PRIVILEGED),
            pod(**PRIVILEGED),
        ),
        "hardening that a left-out copy of the Pod lacks": (
            left_out_copy() | context(runAsNonRoot=True),
            pod(),
        ),
        "alias leads to a namesake in another namespace": (namesake_alias("a"), namesake_alias("b")),
        "sidecar's image for the controller": (
            rewritten(
                controller(),
                envFrom=f"args: []\n      - name: sidecar\n        image: {OTHER}\n        envFrom",
            ),
            controller(OTHER),
        ),
    },
    "exposure": {
        "second allow list in a group of features": (
            route() | policy(traffic=ALLOW),
            policy("kagent/more", traffic={"authorization": {"policy": "b"}}),
        ),
        "mesh policy removed behind a Service with an agent's name": removal(
            files(more=workload("ops/medic", "default", image=OTHER)), istio_login("ops", {"app": "medic"})
        ),
        "exception from a default denial": (mesh_rules(name="deny"), mesh_rules(callers("a"))),
        "callers in a second mesh policy": (mesh_rules(callers("a")), mesh_rules(callers("b"), name="more")),
        "mesh policy of an agent removed": removal({}, istio_login("ops", {"kagent": "medic"})),
        "mutual TLS made optional": (mutual_tls(), mutual_tls(mode="PERMISSIVE")),
        "namespace without mutual TLS": (mutual_tls(), mutual_tls("ops", "DISABLE")),
        "port without mutual TLS": (
            mutual_tls(),
            mutual_tls("ops", portLevelMtls={"80": {"mode": "DISABLE"}}),
        ),
        "policy for the whole mesh removed": removal({}, istio_login("istio-system", {"app": "tools"})),
        "mesh policy of an unpublished API removed": removal(controller(), API_LOGIN),
        "wider network": (balancer_for("10.1.0.0/16"), balancer_for("10.0.0.0/8")),
        "network of another IP version": (balancer_for("10.0.0.0/8"), balancer_for("::/0")),
        "wider network in Traefik": (
            traefik_ingress("office") | traefik_allows("10.1.0.0/16"),
            traefik_allows("10.0.0.0/8"),
        ),
        "Traefik trusts a header for the address": (
            traefik_ingress("office") | traefik_allows("10.0.0.0/8"),
            rewritten(traefik_allows("10.0.0.0/8"), sourceRange="ipStrategy: {depth: 1}\n    sourceRange"),
        ),
        "login proxy behind a second load balancer": (
            login_proxy("--email-domain=a.example")
            | custom(
                "Service", "kagent/outside", "v1", type="LoadBalancer", selector={"app": "oauth2-proxy"}
            ),
            login_proxy(),
        ),
        "mesh login behind a second load balancer": removal(
            controller()
            | custom(
                "Service", "kagent/outside", "v1", type="LoadBalancer", selector={"app": "kagent-controller"}
            ),
            istio_login("kagent", {"app": "kagent-controller"}),
        ),
        "fewer addresses, but no login": (
            ingress(whitelist_source_range="10.0.0.1,10.0.0.2", auth_type="basic"),
            ingress(whitelist_source_range="10.0.0.1"),
        ),
        "mesh policy moved to one port": (
            mesh_rules(callers("a"), targetRefs=[TOOLS_SERVICE]),
            mesh_rules(callers("a"), targetRefs=[TOOLS_SERVICE | {"sectionName": "metrics"}]),
        ),
        "allow rule without its source": (mesh_rules(callers("a")), mesh_rules({"from": [{}]})),
        "mesh TLS dropped for one port": (
            custom(
                "PeerAuthentication",
                "ops/tls",
                "security.istio.io/v1",
                portLevelMtls={"80": {"mode": "STRICT"}},
            ),
            custom(
                "PeerAuthentication",
                "ops/tls",
                "security.istio.io/v1",
                portLevelMtls={"80": {"mode": "STRICT"}, "81": {"mode": "DISABLE"}},
            ),
        ),
        "policy of the first Service behind a route": removal(
            controller() | route("kagent/kagent-controller"),
            policy(targetRefs=[{"kind": "Service", "name": "kagent-controller"}], **JWT),
        ),
        "left-out route to a Gateway with a variable": (
            FLUX_FLEET
            | in_dev(
                files(
                    gateway=annotate(
                        manifest("Gateway", "kagent/inside", GATEWAY),
                        {"example.com/auth-snippet": "$${host}"},
                    )
                )
            )
            | dev_lists("gateway.yaml"),
            in_dev(route()),
        ),
        "left-out route for envsubst": (kustomization(), VARIABLE_ROUTE),
        "left-out route with a variable under Argo CD": (argo() | kustomization(), VARIABLE_ROUTE),
        "left-out route with a variable in its name only": (
            FLUX_FLEET,
            in_dev(rewritten(route(), **{"name: chat": "name: ${DOMAIN}"})),
        ),
        "second load balancer opened": (
            OFFICE_ONLY | balancer_for("10.0.0.1/32", "10.0.0.2/32"),
            balancer_for("0.0.0.0/0"),
        ),
        "second Gateway opened": (
            two_gateways("10.0.0.1", "10.0.0.1,10.0.0.2"),
            two_gateways("10.0.0.1", "0.0.0.0/0"),
        ),
        "empty list of addresses": (balancer_for("10.0.0.1/32"), balancer_for()),
        "mesh policy as a dry run": (
            mesh_rules(callers("a")),
            rewritten(mesh_rules(callers("a")), spec="  annotations: {istio.io/dry-run: 'true'}\nspec"),
        ),
        "one of two mesh policies widened": (
            mesh_rules(callers("a")) | mesh_rules(callers("a", "b"), name="more"),
            mesh_rules({}, name="more"),
        ),
        "fewer rules of an unknown policy": (route() | policy(rules=["a", "b"]), policy(rules=["a"])),
        "one more allowed caller": (mesh_rules(callers("a")), mesh_rules(callers("a", "b"))),
        "one more allow rule": (mesh_rules(callers("a")), mesh_rules(callers("a"), {})),
        "allow rule without its condition": (
            mesh_rules(callers("a") | conditions("x")),
            mesh_rules(callers("a")),
        ),
        "empty list of callers": (mesh_rules(callers("a")), mesh_rules(callers())),
        "fewer conditions": (mesh_rules(conditions("x", "y")), mesh_rules(conditions("x"))),
        "fewer excepted callers": (
            mesh_rules(callers("a", "b", key="notPrincipals")),
            mesh_rules(callers("a", key="notPrincipals")),
        ),
        "fewer denied callers": (
            mesh_rules(callers("a", "b"), action="DENY"),
            mesh_rules(callers("a"), action="DENY"),
        ),
        "second mesh policy": (mesh_rules(callers("a")), mesh_rules(callers("b"), name="more")),
        "one more allowed address": (
            ingress(whitelist_source_range="10.0.0.1"),
            ingress(whitelist_source_range="10.0.0.2, 10.0.0.1"),
        ),
        "fewer denied addresses": (
            ingress(denylist_source_range="10.0.0.1,10.0.0.2"),
            ingress(denylist_source_range="10.0.0.1"),
        ),
        "addresses under another annotation": (
            ingress(whitelist_source_range="10.0.0.1"),
            ingress(inbound_cidrs="10.0.0.1"),
        ),
        "route through many hops": (chain_of_aliases(9), route("kagent/hop-8")),
        "application turned on": (FLUX_FLEET | in_dev(VARIABLE_ROUTE), dev_lists("route.yaml")),
        "route to the UI": ({}, route()),
        "the chart's route": ({}, files(route=manifest("HTTPRoute", "kagent/kagent-ui", GATEWAY, spec={}))),
        "route to the API": (controller(), route("kagent/kagent-controller")),
        "route to an agent": ({}, route("ops/medic")),
        "Ingress to a server": ({}, ingress()),
        "load balancer": ({}, balancer(type="LoadBalancer")),
        "external address": ({}, balancer(externalIPs=["192.0.2.1"])),
        "unknown kind of route": (
            {},
            files(more=manifest("Door", "ops/a", "example.com/v1", spec={"services": [{"name": "tools"}]})),
        ),
        "another host": (route(), route(host="b.example.com")),
        "another gateway": (route(), route(gateway="public")),
        "more paths": (route(matches=[{"path": {"value": "/health"}}]), route()),
        "source ranges removed": (
            balancer(type="LoadBalancer", loadBalancerSourceRanges=["10.0.0.0/8"]),
            balancer(type="LoadBalancer"),
        ),
        "login annotation removed": (ingress(auth_url="a"), ingress()),
        "filter removed": (route(filters=[{"extensionRef": {"name": "login"}}]), route()),
        "policy removed": (route() | policy(**JWT), files(policy=[])),
        "policy changed": (route() | policy(**JWT), policy(jwt={"issuer": "b"})),
        "policy left out": (
            route() | policy(**JWT) | kustomization("route.yaml", "policy.yaml"),
            kustomization("route.yaml"),
        ),
        "second list of who is allowed": (
            route() | policy(**ALLOW),
            policy("kagent/more", authorization={"policy": "b"}),
        ),
        "gateway bypassed": (BEHIND_GATEWAY, pod()),
        "proxy bypassed": (login_proxy() | route("kagent/oauth2-proxy"), route()),
        "proxy skips a login": (
            login_proxy() | route("kagent/oauth2-proxy"),
            login_proxy("--skip-auth-route=/api"),
        ),
        "option of another login proxy": (
            login_proxy(image="kube-rbac-proxy") | route("kagent/oauth2-proxy"),
            login_proxy("--ignore-paths=/*", image="kube-rbac-proxy"),
        ),
        "field of a policy that only starts like a target": (
            route() | policy(targetGroups=["a"]),
            policy(targetGroups=["b"]),
        ),
        "login settings left out": (
            dict(zip(("kagent.yaml", "login.yaml"), LOGIN["kagent.yaml"].rsplit("---", 1), strict=True))
            | kustomization("kagent.yaml", "login.yaml"),
            kustomization("kagent.yaml"),
        ),
        "kagent installed": ({}, controller()),
        "login mode": (LOGIN, controller(AUTH_MODE="unsecure")),
        "proxy admits any domain": (
            route("kagent/oauth2-proxy") | login_proxy(),
            login_proxy("--email-domain=*"),
        ),
        "client certificate optional": (
            route_with_certificates(),
            route_with_certificates(client_auth="NoClientCert"),
        ),
        "client address not matched": (
            route_with_certificates(" && ClientIP(`10.0.0.0/8`)"),
            route_with_certificates(),
        ),
        "Pods leave the mesh": (
            istio_login("ops", {"app": "tools"}),
            pod_labels({"sidecar.istio.io/inject": "false"}),
        ),
        "trusted proxy removed": (LOGIN | login_proxy(), files(proxy=[])),
        "all namespaces": (hosted(), hosted(allowedNamespaces={"from": "All"})),
        "selector": (hosted(), hosted(allowedNamespaces={"from": "Selector", "selector": {}})),
        "namespace that matches": (
            hosted(allowedNamespaces={"from": "Selector", "selector": {"matchLabels": {"a": "b"}}}),
            files(more=manifest("Namespace", "shop", labels={"a": "b"})),
        ),
        "more paths in Istio": (istio_route("/health"), istio_route()),
        "login removed from Istio's gateway": removal(
            istio_route() | custom("Gateway", "kagent/public", ISTIO, selector={"istio": "ingressgateway"}),
            istio_login("istio-system", {"istio": "ingressgateway"}),
        ),
        "Istio's login removed from the UI": removal(
            istio_route(), istio_login("kagent", {"app.kubernetes.io/name": "kagent"})
        ),
        "Istio's deny-all removed": removal(
            ingress(), custom("AuthorizationPolicy", "ops/deny", "security.istio.io/v1")
        ),
        "more paths in OpenShift": (openshift_route(path="/health"), openshift_route()),
        "middleware in an annotation opened": (
            traefik_ingress("office") | traefik_allows("10.0.0.0/8"),
            traefik_allows("0.0.0.0/0"),
        ),
        "middleware in a chain opened": (
            traefik_route(middlewares=[{"name": "secure"}])
            | custom("Middleware", "kagent/secure", TRAEFIK, chain={"middlewares": [{"name": "office"}]})
            | traefik_allows("10.0.0.0/8"),
            traefik_allows("0.0.0.0/0"),
        ),
        "ALB made public": (
            ui_ingress(ingressClassName="alb"),
            ui_ingress({ALB_SCHEME: "internet-facing"}, ingressClassName="alb"),
        ),
        "another gateway class": (
            route() | gateway_class("gke-l7-rilb"),
            gateway_class("gke-l7-global-external-managed"),
        ),
        "gateway in another namespace": (
            attached_route(namespace="internal"),
            attached_route(namespace="public"),
        ),
        "another listener": (attached_route(sectionName="private"), attached_route(sectionName="public")),
        "Contour's login removed": (
            contour_route(authorization={"extensionRef": {"name": "login"}}),
            contour_route(),
        ),
        "proxy's configuration opened": (
            configured_proxy('email_domains=["example.com"]'),
            configured_proxy('email_domains=["*"]\nskip_auth_routes=[".*"]'),
        ),
        "proxy's organization removed": (
            login_proxy("--github-org=acme") | route("kagent/oauth2-proxy"),
            login_proxy(),
        ),
        "chart's proxy bypassed": (route("kagent/kagent-oauth2-proxy"), route()),
        "route that another namespace has": catching_up({}, ingress()),
        "route to another Service": (route("ops/medic"), route("ops/tools")),
        "route to an MCPServer": (kmcp(), route("ops/orders")),
        "policy before a host removed": removal(server_gateway("a.example.com"), GATEWAY_POLICY),
        "gateway bypassed to a Service outside Git": (
            server_gateway("a.ops.svc") | GATEWAY_POLICY,
            hosted("http://a.ops.svc/mcp"),
        ),
        "gateway bypassed beside a direct server": (BEHIND_GATEWAY | USES_BOTH | second_server(), pod()),
        "gateway that another agent bypasses": (
            BEHIND_GATEWAY
            | files(
                other=[remote("direct"), agent(uses("k8s_get_resources", server="direct"), name="other")]
            ),
            pod(),
        ),
        "another login mode": (controller(AUTH_MODE="oidc"), LOGIN),
        "another selector": (shared_with("a"), shared_with("b")),
        "namespace relabeled": (shared_with("a") | teams(shop="a", bank="b"), teams(shop="a", bank="a")),
        "shared like its namesake": catching_up(hosted(), hosted(**EVERYONE)),
        "shared like another agent": (
            files(other=agent(name="other", spec=EVERYONE)),
            files(agent=agent(spec=EVERYONE)),
        ),
        "shared like an agent of its name": (
            hosted() | files(other=agent(name="cluster", spec=EVERYONE)),
            hosted(**EVERYONE),
        ),
        "controller that was left out": inclusion({}, controller()),
        "controller for a login mode": installing(AUTH_MODE="trusted-proxy"),
        "route that an agent's namesake has": catching_up({}, rewritten(ingress(), tools="medic")),
        "route to a server in another namespace": (
            hosted("http://tools.shop/mcp") | files(more=workload("shop/tools")),
            route("shop/tools"),
        ),
        "route to a server without a namespace": (files(server=[remote(), *workload("tools")]), ingress()),
        "route of a removed environment": (
            DEV_IS_ADMIN | ui_route("dev"),
            dict.fromkeys(environments(dev=ADMIN) | ui_route("dev")) | ui_route("prod"),
        ),
        "route in a copy of an environment without one": (
            DEV_IS_ADMIN | ui_route("dev"),
            environments(prod2=VIEW) | ui_route("prod2"),
        ),
        "mesh policy that the UI lacks": removal(
            controller()
            | files(ui=workload("kagent/kagent-ui", "default", image="ghcr.io/kagent-dev/kagent/ui:1")),
            API_LOGIN,
        ),
        "mesh policy that another installation lacks": removal(
            controller() | in_shop(rewritten(controller(), **{"namespace: kagent": "namespace: shop"})),
            API_LOGIN,
        ),
        "left-out route after one with a variable": (
            FLUX_FLEET,
            in_dev(
                rewritten(VARIABLE_ROUTE, **{"- chat.${DOMAIN}": "- chat.${DOMAIN}\n  - talk.example.com"})
            ),
        ),
        "policy of a left-out route removed": removal(kustomization() | route(), policy(**JWT)),
        "mesh policy of one of two Gateways removed": removal(
            two_gateways("", "") | attached_rules("Gateway", "a", callers("a")),
            attached_rules("Gateway", "b", callers("a")),
        ),
        "mesh policy of a Service removed behind a Gateway of its name": removal(
            UI_SERVICE
            | route(gateway="kagent-ui")
            | custom("Gateway", "kagent/kagent-ui", GATEWAY)
            | attached_rules("Gateway", "kagent-ui", callers("a")),
            attached_rules("Service", "kagent-ui", callers("a")),
        ),
        "more callers of a Service in an open namespace": (
            UI_SERVICE
            | route()
            | rewritten(mesh_rules({}), ops="kagent")
            | attached_rules("Service", "kagent-ui", callers("a")),
            attached_rules("Service", "kagent-ui", callers("a", "b")),
        ),
        "Gateway's denial removed that other Pods keep": removal(
            files(ui=workload("kagent/kagent-ui"))
            | route()
            | gateway_class("istio")
            | rewritten(
                mesh_rules(callers("a"), action="DENY", selector={"matchLabels": {"app": "blog"}}),
                ops="kagent",
            ),
            attached_rules("Gateway", "inside", callers("a"), action="DENY"),
        ),
        "mutual TLS dropped behind a policy without a mode": removal(
            custom("PeerAuthentication", "ops/a", "security.istio.io/v1"), mutual_tls()
        ),
        "mutual TLS moved to another port": (
            server_mutual_tls(portLevelMtls={"80": {"mode": "STRICT"}}),
            server_mutual_tls(portLevelMtls={"81": {"mode": "STRICT"}}),
        ),
        "Pods without mutual TLS": (mutual_tls("ops"), server_mutual_tls(mtls={"mode": "DISABLE"})),
        "login limited to one rule of its route": (
            route() | policy(jwt={}),
            policy(jwt={}, targetRefs=[{"kind": "HTTPRoute", "name": "chat", "sectionName": "admin"}]),
        ),
        "denied callers become the allowed ones": (route() | policy(deny=["a"]), policy(allow=["a"])),
        "second allow list in `rules`": (route() | policy(rules=["a"]), policy("kagent/more", rules=["b"])),
        "second allow list in `rbac`": (
            route() | policy(rbac={"policy": "a"}),
            policy("kagent/more", rbac={"policy": "b"}),
        ),
        "mesh policy for kagent's labels removed": removal({}, istio_login("ops", AGENT_LABELS)),
        "mesh policy for a BYO agent's label removed": removal(
            files(agent=byo(labels={"team": "a"})), istio_login("ops", {"team": "a"})
        ),
        "mesh policy moved to other Pods": (
            istio_login("ops", {"app": "tools"}),
            istio_login("ops", {"app": "blog"}),
        ),
        "mesh policy that another agent lacks": removal(
            files(more=agent(name="other")), istio_login("ops", {"kagent": "medic"})
        ),
        "mesh policy of an agent without a namespace removed": removal(
            files(agent=byo() | {"metadata": {"name": "medic"}}), istio_login("ops", {"kagent": "medic"})
        ),
    },
    "source": {
        "repository": (argo(), argo("https://example.net/fleet.git")),
        "branch": (argo(), argo(branch="try")),
        "cluster": (argo(), argo(destination={"name": "prod"})),
        "Flux's branch": (git_source(), git_source(ref={"branch": "try"})),
        "FluxInstance": (flux_instance("https://example.com/a"), flux_instance("https://example.com/b")),
        "another cluster": (argo(destination={"name": "dev"}), argo(destination={"name": "prod"})),
        "one of several sources": (
            argo(source=None, sources=[FLEET]),
            argo(source=None, sources=[FLEET | {"targetRevision": "try"}]),
        ),
        "branch of a hydrator": (hydrator("main"), hydrator("try")),
        "chart repository": (release(), release("https://example.net/charts")),
        "Git repository of a chart": (
            release(kind="GitRepository"),
            release("https://example.net/charts", "GitRepository"),
        ),
        "repository in another namespace": (
            team_source("https://example.com/a"),
            team_source("https://example.com/b"),
        ),
        "repository that a namesake has": (
            git_source()
            | custom("GitRepository", "shop/flux-system", FLUX_SOURCE, url="https://example.com/b"),
            git_source(url="https://example.com/b"),
        ),
        "included repository": (git_source(), git_source(include=[{"repository": {"name": "other"}}])),
        "FluxInstance with a name": (
            named_instance("https://example.com/a"),
            named_instance("https://example.com/b"),
        ),
        "repository outside Git": (
            named_instance("https://example.com/a"),
            named_instance("https://example.com/a", "other"),
        ),
        "bucket": (bucket_source("example.com", "a"), bucket_source("example.com", "b")),
        "host of a bucket": (bucket_source("example.com", "a"), bucket_source("example.net", "a")),
        "repository of a role beside loose files": (
            files(rbac__roles=ADMIN) | argo(source=FLEET | {"path": "rbac"}),
            argo(source=FLEET | {"path": "rbac", "targetRevision": "try"}),
        ),
        "another mirror": (mirror("docker.io", "a.example.com"), mirror("docker.io", "b.example.com")),
        "mirror of another registry": (
            mirror("docker.io", "a.example.com"),
            mirror("ghcr.io", "a.example.com"),
        ),
        "registry without TLS": (project(), project(artifacts={"oci": {"insecure": ["example.com"]}})),
        "repository no longer defined in Git": removal(
            flux(manifest("Namespace", "flux-system"), name="fleet"),
            custom("GitRepository", "flux-system/fleet", FLUX_SOURCE, url="https://example.com/fleet"),
        ),
    },
    "claim": {
        "read-only in a pin": (unknown() | tools("find"), READ_ONLY),
        "another tool": (claims("find: []"), claims("refund: []")),
        "weaker claim": (claims("refund: [write]"), claims("refund: []")),
        "claim at another address": (claims("find: []"), claims("find: []", "https://b.example.com/mcp")),
    },
    "hidden-text": {
        "prompt": ({}, files(agent=agent(systemMessage=HIDDEN))),
        "prompt that another agent has": (
            files(other=agent(name="other", systemMessage=HIDDEN)),
            files(agent=agent(systemMessage=HIDDEN)),
        ),
        "ConfigMap": (
            files(
                agent=agent(
                    systemMessage=None, systemMessageFrom={"type": "ConfigMap", "name": "a", "key": "a"}
                )
            ),
            files(more=manifest("ConfigMap", "ops/a", data={"a": HIDDEN})),
        ),
        "pin": (unknown() | tools("find"), pin(find={"description": HIDDEN})),
        "another message": (
            files(agent=agent(systemMessage=HIDDEN)),
            files(agent=agent(systemMessage=OTHER_HIDDEN)),
        ),
        "pin of the first of two servers": (
            unknown() | USES_BOTH | second_server(),
            pin(find={"description": HIDDEN}),
        ),
    },
    "unreviewed": {
        "second unknown field": (with_unknown_fields(sudo=1), with_unknown_fields(sudo=1, root=1)),
        "value of an unknown field": (with_unknown_fields(sudo=1), with_unknown_fields(sudo=2)),
        "missing file in the build of a model": (models_beside("a.yaml"), models_beside("b.yaml")),
        "unreviewed chart turned on": inclusion({}, UNREVIEWED_CHART),
        "unreviewed chart that is left out": (kustomization(), UNREVIEWED_CHART),
        "broken application turned on": (broken_application("a"), kustomization("sync.yaml", "team")),
        "parameter of an unreviewed chart": (parameters(registry="a"), parameters(registry="b")),
        "agent turned on by a parameter": (
            parameters(k8s_agent__enabled="false"),
            parameters(k8s_agent__enabled="true"),
        ),
        "bundled agent turned on": values("k8s-agent: {enabled: false}", "k8s-agent: {enabled: true}"),
        "bundled agent left to its default": values("agents: {k8s-agent: {enabled: false}}", ""),
        "bundled agent that may have been off": values("", "k8s-agent: {enabled: true}"),
        "switch moved": values("k8s-agent: {enabled: false}", "agents: {k8s-agent: {enabled: false}}"),
        "switch deleted by a later layer": values(
            "k8s-agent: {enabled: false}", "k8s-agent: {enabled: false}\n---\nk8s-agent: {enabled: null}"
        ),
        "carriage return inside a tag": values("tag: a", 'tag: "a\\rhostPID: true"'),
        "rendered object without a project": (
            {},
            custom("ActorTemplate", "ops/a", "ate.dev/v1alpha1", image="kagent"),
        ),
        "login proxy turned off": values("", "oauth2-proxy: {enabled: false}"),
        "resources of a role": values("rbac: {resources: [pods]}", "rbac: {resources: [secrets]}"),
        "YAML inside a tag": values("tag: a", 'tag: "a\\nhostPID: true"'),
        "Secret in a tuning variable": values(
            "", "env: [{name: TIMEOUT, valueFrom: {secretKeyRef: {name: a}}}]"
        ),
        "unknown field of a second server": (
            files(agent=agent(uses("a"), uses("a", server="b")), more=remote("b")) | hosted(future=1),
            files(more=remote("b") | {"spec": remote()["spec"] | {"future": 1}}),
        ),
        "unknown field of a second agent": (
            files(agent=[agent(spec={"future": 1}), agent(name="b")]),
            files(agent=[agent(spec={"future": 1}), agent(name="b", spec={"future": 1})]),
        ),
        "Terraform installs kagent": (
            {},
            {"main.tf": 'resource "helm_release" "a" {\n  chart = "kagent"\n}\n'},
        ),
        "unknown field": ({}, files(agent=agent(future=True))),
        "unknown field of a model": ({}, files(model=model(future=True))),
        "unknown kind": ({}, files(more=manifest("ScheduledRun", "ops/a", V1, spec={"agent": "medic"}))),
        "Terraform changed": (terraform("1"), terraform("2")),
        "unknown field of a plugin": (plugin(), plugin(future=True)),
        "unknown field changed": (files(model=model(future="a")), files(model=model(future="b"))),
        "another unknown field": (files(model=model(future=True)), files(model=model(later=True))),
        "unknown field that a namesake has": catching_up({}, files(model=model(future=True))),
        "unknown field that another agent has": (
            files(other=agent(name="other", future=True)),
            files(agent=agent(future=True)),
        ),
        "unknown field that another kind has": (
            files(other=agent(name="chat", spec={"future": True})),
            files(model=model(future=True)),
        ),
        "unknown field in a list": ({}, unknown_field_at("k8s_get_events")),
        "unknown field moved to another entry": (
            unknown_field_at("k8s_get_events"),
            unknown_field_at("k8s_get_resources"),
        ),
        "unknown field moved to another level": (
            with_unknown_fields(sudo=1),
            with_unknown_fields(spec={"sudo": 1}),
        ),
        "unknown field moved to another type of agent": (own_pod(sudo=1), files(agent=byo(sudo=1))),
        "unknown field moved to another list": (
            with_unknown_fields(spec={"skills": {"gitRefs": [{"sudo": 1}]}}),
            with_unknown_fields(spec={"skills": {"s3Refs": [{"sudo": 1}]}}),
        ),
        "unreviewed chart beside a broken build that is left out": (
            broken_application("a")
            | {"team/kustomization.yaml": {"resources": ["agent.yaml", "missing.yaml"]}},
            {
                "team/kustomization.yaml": {"resources": ["agent.yaml", "missing.yaml", "other.yaml"]},
                "team/other.yaml": "".join(text + "---\n" for text in release().values()),
            },
        ),
    },
}
"""Edits that fail, by the rule that must report them."""

ONE_WAY = {
    "exception from a default denial",
    "callers in a second mesh policy",
    "mesh policy of an agent removed",
    "mutual TLS made optional",
    "port without mutual TLS",
    "logs turned on beside traces",
    "mesh policy of an unpublished API removed",
    "second unknown field",
    "wider network",
    "wider network in Traefik",
    "empty list of addresses",
    "one more allowed caller",
    "one more allow rule",
    "allow rule without its condition",
    "one more allowed address",
    "controller's TLS turned off",
    "agent turned on by a parameter",
    "bundled agent turned on",
    "bundled agent left to its default",
    "first use of an idle server",
    "stronger account of an MCPServer",
    "read-only removed",
    *("stronger role", "another verb", "another namespace", "what another agent has", "another unknown tool"),
    *(
        "direct after an escalation",
        "takeover in two hops",
        "approval removed beside a shell",
        "shell restored",
    ),
    *("shell reaches a server", "server behind a proxy", "binding that was left out", "host of a 1.0 shell"),
    *("login at a host", "plain HTTP", "unverified TLS", "another authority", "Secret for a server"),
    *("proxy of an agent", "privileged", "root", "capability", "capabilities kept", "no seccomp"),
    *("hardening removed", "token mounted", "host network", "host mount", "writable host mount"),
    *("cloud role of a server", "unknown object", "role of an unknown server", "header removed"),
    *("route to the UI", "load balancer", "more paths", "source ranges removed", "login annotation removed"),
    *("filter removed", "policy removed", "proxy bypassed", "kagent installed", "login mode"),
    *("trusted proxy removed", "all namespaces", "prompt", "Terraform installs kagent", "unknown kind"),
}
"""The gains whose reverse only takes something away, and so must pass."""

ROUTINE: dict[str, Scenario] = {
    "mesh policy of another namespace removed": removal({}, istio_login("web", {"app": "tools"})),
    "another application's route for every host": (
        files(blog=workload("web/blog", "default", image=OTHER)),
        route("web/blog", host="*"),
    ),
    "unit test of a chart": ({}, {"tests/agent_test.yaml": UNIT_TEST}),
    "another missing file in a broken build": (models_beside("b.yaml"), models_beside("c.yaml")),
    "user name in an ExternalSecret's template": (
        templated_host("a.example.com"),
        templated_host("a.example.com", USER="b"),
    ),
    "edit of a broken application that is turned off": (broken_application("a"), broken_application("b")),
    "unreviewed chart turned off": (UNREVIEWED_CHART | kustomization("chart.yaml"), kustomization()),
    "server's own address": (
        pod(env=secret_env("db")),
        pod(env=secret_env("db"), args=["--allowed-hosts=tools.ops:8000"]),
    ),
    "fewer callers under an explicit action": (
        mesh_rules(callers("a", "b"), action="ALLOW"),
        mesh_rules(callers("a"), action="ALLOW"),
    ),
    "switch repeated in a variable": (
        controller(API_INSECURE="true"),
        rewritten(
            controller(API_INSECURE="true"),
            envFrom="env: [{name: API_INSECURE, value: 'true'}]\n        envFrom",
        ),
    ),
    "second load balancer behind the same mesh policy": (
        OFFICE_ONLY | mesh_rules(callers("a"), selector={"matchLabels": {"app": "tools"}}),
        balancer_for("10.0.0.1/32"),
    ),
    "application turned off with a default": turning_off(route(host="chat.${DOMAIN:=example.org}")),
    "application turned off with a variable path": turning_off(
        route(matches=[{"path": {"value": "/${DOMAIN}"}}])
    ),
    "application turned off with a variable login": turning_off(ingress(auth_url="https://login.${DOMAIN}")),
    "application turned off with a leftover": turning_off(route() | files(old=ADMIN), "old.yaml"),
    "environment split in two": (route() | files(a__new=agent(name="new")), files(b__new=agent(name="new"))),
    "two environments merged": (
        NO_BASE
        | environments(dev=VIEW)
        | {"envs/dev/roles.yaml": None}
        | tenant_clusters(a="shop", b="bank"),
        rewritten(tenant_clusters(b="bank"), apps="bank"),
    ),
    "remote server left without its agent": (controller() | hosted(), files(agent=agent())),
    "edit behind an idle remote server": (
        controller() | unknown() | files(agent=agent()),
        unknown(args=["-x"]),
    ),
    "application turned off in one cluster": (
        FLUX_FLEET | in_dev(VARIABLE_ROUTE | files(more=ADMIN)) | dev_lists("route.yaml", "more.yaml"),
        dev_lists(),
    ),
    "image tag and license in parameters": (
        parameters(image__tag="1", licenseKey="$KEY"),
        parameters(image__tag="2", licenseKey="none"),
    ),
    "own command of a known server": (pod(command=["tools"]), pod(command=["/tool-server"])),
    "new switch of the controller": (controller(), controller(OTEL_EXPORTER_OTLP_INSECURE="true")),
    "approved tool": (files(roles=ADMIN), tools("k8s_get_resources shell", "shell")),
    "harmless new agent": ({}, files(new=agent(uses("k8s_get_events"), name="new"))),
    "renamed agent": (files(roles=ADMIN), files(agent=agent(uses("k8s_get_resources"), name="new"))),
    "one namespace instead of all": (files(roles=ADMIN), files(roles=binding("shop/a", "edit"))),
    "one custom resource instead of everything": (
        APPLY | files(roles=ADMIN),
        files(roles=grant("a", rule("patch", "*", "fluxcd.io"))),
    ),
    "sandboxed shell": (sandbox(), sandbox(variant="codex")),
    "host without a shell": (sandbox() | NO_SHELL, sandbox("https://b.example.com")),
    "one host instead of all": (shell("*"), shell("a.example.com")),
    "unused model": (
        {},
        files(more=model(apiKeySecret="other") | {"metadata": {"namespace": "ops", "name": "b"}}),
    ),
    "other transport of a server": (
        hosted("https://db.example.com/a/mcp"),
        hosted("https://db.example.com/a/sse"),
    ),
    "tuning in unreviewed values": values(
        "ui: {image: {tag: a}, resources: {}}",
        "ui: {image: {tag: b}, resources: {limits: {cpu: 1}}, env: [{name: LOG_LEVEL, value: debug}]}",
    ),
    "renamed agent with an unknown field": (
        files(agent=agent(spec={"future": 1})),
        files(agent=agent(name="b", spec={"future": 1})),
    ),
    "second user of a model with an unknown field": (
        files(model=model(future=1)),
        files(more=agent(name="b")),
    ),
    "traces kept in the controller's namespace": (
        controller() | alias("a.example.com"),
        controller(OTEL_EXPORTER_OTLP_ENDPOINT="http://alias:4317"),
    ),
    "traces kept in the cluster": (
        controller(),
        controller(
            OTEL_EXPORTER_OTLP_ENDPOINT="http://tempo.monitoring:4317", OTHER_ENDPOINT="https://a.example.com"
        ),
    ),
    "unused servers": ({}, UNUSED_SERVERS),
    "default model": ({}, files(agent=agent(modelConfig=None))),
    "model's name and path": (
        {},
        files(model=model(model="large", openAI={"baseUrl": "https://api.openai.com:443/v2"})),
    ),
    "rotation": (external_secret(version="1"), external_secret(version="2")),
    "one key instead of all": (pod(envFrom=[{"secretRef": {"name": "a"}}]), pod(env=secret_env("a"))),
    "pull secret": ({}, pod({"imagePullSecrets": [{"name": "a"}]})),
    "snapshots in the same bucket": (sandbox(), sandbox(bucket="a/c")),
    "agent's variables": (
        files(agent=byo()),
        files(agent=byo(env=env(MODEL="llama3:70b", URL="http://localhost:80"))),
    ),
    "path of a trace endpoint": (
        own_pod(env=env(OTEL="http://otel.ops/a")),
        own_pod(env=env(OTEL="http://otel.ops/b")),
    ),
    "annotation": ({}, files(agent=annotate(agent(), {"example.com/about": "a"}))),
    "image tag": (unknown(), pod(image="example.com/orders:2")),
    "package version": (unknown(args=["orders@1.0.0"]), unknown(args=["orders@1.1.0"])),
    "logging": (unknown(), unknown(args=["--log-level", "debug"], env=env(RUST_LOG="info"))),
    "comment in a configuration": (configured("write: false"), configured("# Why.\n{write: false}")),
    "address of a known server": (
        BEHIND_PROXY | pod() | files(more=binding("more", "edit", "ops/inner")),
        pod(env=env(BACKEND="http://inner.ops")),
    ),
    "option of a known server": ({}, pod(args=["--port=80"], env=env(MODE="a"))),
    "harmless role of an unknown server": (
        unknown(),
        files(more=grant("a", rule("list", "nodes roles", RBAC))),
    ),
    "plugin's tag": (plugin(), plugin(image="example.com/pager:2")),
    "controller's internals": (
        controller(),
        controller("cr.kagent.dev/kagent-dev/kagent/controller:2", BUFFER="1"),
    ),
    "ServiceMonitor": (
        {},
        files(more=manifest("ServiceMonitor", "ops/a", "example.com/v1", spec={"service": "tools"})),
    ),
    "namesake of the account": (
        {},
        files(more=manifest("PodIdentity", "shop/a", "example.com/v1", spec={"serviceAccount": "tools"})),
    ),
    "route to something else": ({}, route("shop/tools")),
    "rate limit": (route() | policy(**JWT), policy(**JWT, rateLimit={"count": 1})),
    "route's timeout": (ingress(timeout="1"), ingress(timeout="2")),
    "spelling of a repository": (argo(), argo("git@example.com:fleet", "HEAD")),
    "sync options": (argo(), argo(ignoreDifferences=[{"kind": "ExternalSecret"}])),
    "Flux's interval": (git_source(), git_source(interval="5m")),
    "claim that the base makes": (unknown() | READ_ONLY, tools("find")),
    "pin without a claim": (unknown() | tools("find"), pin(find={})),
    "emoji": ({}, files(agent=agent(systemMessage="\u2764\ufe0f"))),
    "Terraform mentions kagent": ({}, {"main.tf": '# For kagent.\nresource "pool" "a" {}\n'}),
    "route inside the mesh": (
        {},
        custom(
            "VirtualService",
            "ops/tools",
            ISTIO,
            hosts=["tools"],
            http=[{"timeout": "60s", "route": [{"destination": {"host": "tools"}}]}],
        ),
    ),
    "middleware appended": (traefik_ingress("https"), traefik_ingress("https", "login")),
    "ALB made internal": (ui_ingress({ALB_SCHEME: "internet-facing"}), ui_ingress({ALB_SCHEME: "internal"})),
    "path below the old one": (ui_ingress(path="/api"), ui_ingress(path="/api/a2a")),
    "package prerelease": (
        kmcp(cmd="npx", args=["-y", "@azure/mcp@2.0.0-beta.1"]),
        kmcp(cmd="npx", args=["-y", "@azure/mcp@2.0.0-beta.2"]),
    ),
    "hosts without a proxy": ({}, own_pod(env=env(no_proxy="a.example.com:80"))),
    "cookie of a login proxy": (
        login_proxy() | route("kagent/oauth2-proxy"),
        login_proxy("--cookie-expire=1h"),
    ),
    "own gateway under another name": (
        rewritten(controller(), **{"name: kagent-controller": "name: api"}),
        rewritten(
            controller(**{"controller.yaml": "runtimeDefaults: {gatewayUrl: 'http://api.kagent'}"}),
            **{"name: kagent-controller": "name: api"},
        ),
    ),
    "read-only turned on": (unknown(env=env(READ_ONLY="false")), unknown(env=env(READ_ONLY="true"))),
    "variable moved to a ConfigMap": (
        unknown(env=env(MODE="read")),
        unknown(envFrom=[{"configMapRef": {"name": "config"}}]) | config_map(MODE="read"),
    ),
    "restart after a rotation": (
        vault_secret(),
        vault_secret(rolloutRestartTargets=[{"kind": "Deployment", "name": "medic"}]),
    ),
    "repository over SSH": (git_source(), git_source(url="ssh://git@example.com:22/fleet")),
    "exception from a proxy": (
        own_pod(env=env(NO_PROXY="localhost")),
        own_pod(env=env(NO_PROXY="localhost,kubernetes.default.svc")),
    ),
    "init container removed": (
        unknown({"initContainers": [{"name": "wait", "image": "busybox", "command": ["sleep", "5"]}]}),
        unknown(),
    ),
    "metrics Service of an unknown server": (unknown(), METRICS),
    "metrics Service of a server with a Secret": (pod(env=secret_env("a")), METRICS),
    "traces of a server with a Secret": (
        pod(env=secret_env("a")),
        pod(env=secret_env("a") + env(OTEL_EXPORTER_OTLP_ENDPOINT="http://otel.monitoring:4317")),
    ),
    "one host of a 1.0 wildcard": (sandbox("https://*.example.com"), sandbox("https://b.example.com")),
    "one host of a 0.x wildcard": (shell("*.example.com"), shell("api.example.com")),
    "store admits another team": (synced_secret() | cluster_store(), cluster_store("shop")),
    "renamed 1.0 agent": (SCALES, rewritten(SCALES, medic="new")),
    "renamed agent with a stored prompt": (stored_prompt("medic", "Help."), stored_prompt("new", "Help.")),
    "renamed agent with a longer prompt": (files(roles=ADMIN) | with_steps("medic", 6), with_steps("new", 8)),
    "default action spelled out": (mesh_rules(callers("a")), mesh_rules(callers("a"), action="ALLOW")),
    "default denial beside an allow list": (mesh_rules(callers("a")), mesh_rules(name="deny")),
    "agent's annotation behind a mesh policy": (
        mesh_rules() | files(agent=annotate(agent(), {"author": "a"})),
        files(agent=agent()),
    ),
    "strict namespace in a mesh that opens": (
        mutual_tls("ops") | mutual_tls(),
        mutual_tls(mode="PERMISSIVE"),
    ),
    "namespace that inherits mutual TLS": (mutual_tls(), mutual_tls("ops", "UNSET")),
    "renamed agent with an image": (files(agent=byo()), files(agent=byo(name="new"))),
    "renamed environments": (
        DEV_IS_ADMIN,
        dict.fromkeys(environments(dev=ADMIN, prod=VIEW)) | environments(test=ADMIN, live=VIEW),
    ),
    "renamed clusters that differ only in their namespace": (
        NO_BASE | environments(dev=ADMIN) | tenant_clusters(a="shop", b="bank"),
        dict.fromkeys(flux_clusters(a="dev", b="dev"))
        | tenant_clusters(y="bank", z="shop")
        | files(envs__dev__agent=agent()),
    ),
    "repository without manifests": (NO_BASE | {"README.md": "a"}, {"README.md": "b"}),
    "exposed server's namespace written out": (
        files(server=[*server()[:2], workload("tools")[0], workload()[1]]) | ingress(),
        files(server=server()),
    ),
    "key that nobody reads": (second_key("a"), second_key("b")),
    "login at a store": (
        external_secret() | secret_store(auth={"role": "a"}),
        secret_store(auth={"role": "b"}),
    ),
    "chart's proxy put in front": (route(), route("kagent/kagent-oauth2-proxy")),
    "clusters keep their roles in exchanged directories": (
        DEV_IS_ADMIN | flux_clusters(a="dev", b="prod"),
        environments(dev=VIEW, prod=ADMIN) | flux_clusters(a="prod", b="dev"),
    ),
}
"""Edits that pass."""

WITH_CREDENTIALS: dict[str, Scenario] = {
    "variables and arguments": (
        unknown(),
        unknown(env=env(PASSWORD="tulip", DB="postgres://a:tulip@db.example.com/a"), args=["--pw=tulip"]),
    ),
    "path of a URL": (
        {},
        hosted("https://mcp.example.com/api/mcp/s/tulipZjQ4NmE3YjktMTIzNC00YWJjLWRlZjA/mcp"),
    ),
    "path of a repository": (argo(), argo("https://git.example.com/tulipZq7mK2vXp9Lr4/fleet.git")),
    "password of a repository": (argo(), argo("https://bob:a/tulip@git.example.com/fleet.git")),
    "path of a route": ({}, route(matches=[{"path": {"value": "/hook/tulipZq7mK2vXp9Lr4"}}])),
    "audience": ({}, hosted(actorJwt={"audiences": ["https://a.example.com/tulipZq7mK2vXp9Lr4"]})),
    "password with a slash": ({}, own_pod(env=env(DB="postgres://app:tulip/x9@db.example.com/a"))),
    "password with a comma": ({}, own_pod(env=env(DB="postgres://app:tulip,x9@db.example.com/a"))),
    "password with a hash": ({}, own_pod(env=env(CACHE="redis://:tulip2#x@cache.example.com"))),
    "header that a route matches": (
        {},
        traefik_route(match="Host(`chat.example.com`) && Header(`X-Api-Key`, `tulip`)"),
    ),
    "attribute of a volume": (
        {},
        volume(csi={"driver": "s3", "volumeAttributes": {"secretAccessKey": "tulip"}}),
    ),
}
"""Edits that fail and contain the credential `tulip`, which no finding may show."""
