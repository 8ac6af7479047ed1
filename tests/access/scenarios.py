"""Small repositories, and edits of them that must fail or pass each clause of the risk rules.

A scenario is the files that replace those of `BASE` in the old version, and those that the edit replaces.
None in place of a file leaves it out.
"""

from typing import Any

from tests.access.objects import (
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
    rule,
    server,
    to_yaml,
    uses,
    workload,
)

V1 = "api.kagent.dev/v1alpha3"
GATEWAY = "gateway.networking.k8s.io/v1"
ISTIO = "networking.istio.io/v1"
TRAEFIK = "traefik.io/v1alpha1"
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


def login_proxy(*args: str) -> Json:
    upstream = ["--upstream=http://kagent-ui:8080", *args]
    return files(
        proxy=workload("kagent/oauth2-proxy", "default", image="example.com/oauth2-proxy", args=upstream)
    )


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


def flux(source: Json) -> Json:
    spec = {"path": "./", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}
    return files(
        sync=[
            manifest("Kustomization", "flux-system/all", "kustomize.toolkit.fluxcd.io/v1", spec=spec),
            source,
        ]
    )


def git_source(**fields: Any) -> Json:
    spec = {"url": "https://example.com/fleet", **fields}
    return flux(
        manifest("GitRepository", "flux-system/flux-system", "source.toolkit.fluxcd.io/v1", spec=spec)
    )


def flux_instance(url: str) -> Json:
    return flux(
        manifest("FluxInstance", "flux-system/flux", "fluxcd.controlplane.io/v1", spec={"sync": {"url": url}})
    )


def foundry(host: str) -> Json:
    settings = {"deployment": "small", "endpointFrom": {"name": "address", "key": "url"}}
    address = manifest("ConfigMap", "ops/address", data={"url": f"https://{host}"})
    return files(model=[model(provider="Foundry", foundry=settings), address])


def kustomization(*more: str) -> Json:
    return {"kustomization.yaml": {"resources": [*BASE, *more]}}


def custom(kind: str, name: str, api_version: str, /, **spec: Any) -> Json:
    """Return one object in a file of its own, which an object of the same kind and name replaces."""
    return files(**{f"{kind}-{name.replace('/', '-')}": manifest(kind, name, api_version, spec=spec)})


def removal(base: Json, removed: Json) -> Scenario:
    return base | removed, dict.fromkeys(removed)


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
    copies = {}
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

GAINS: dict[str, dict[str, Scenario]] = {
    "ability": {
        "stronger role": ({}, files(roles=ADMIN)),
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
    },
    "credential": {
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
        "snapshots": (sandbox(), sandbox(bucket="other/b")),
        "provider behind a gateway": (model_gateway(), model_gateway("gemini")),
    },
    "workload": {
        "image repository": (unknown(), pod(image="example.net/orders:1")),
        "command of a known server": ({}, pod(command=["/bin/sh"])),
        "server that the controller runs": (controller(), UNUSED_SERVERS),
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
    },
    "exposure": {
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
        "kagent installed": ({}, controller()),
        "login mode": (LOGIN, controller(AUTH_MODE="unsecure")),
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
    },
    "source": {
        "repository": (argo(), argo("https://example.net/fleet.git")),
        "branch": (argo(), argo(branch="try")),
        "cluster": (argo(), argo(destination={"name": "prod"})),
        "Flux's branch": (git_source(), git_source(ref={"branch": "try"})),
        "FluxInstance": (flux_instance("https://example.com/a"), flux_instance("https://example.com/b")),
    },
    "claim": {
        "read-only in a pin": (unknown() | tools("find"), READ_ONLY),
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
    },
    "unread": {
        "Terraform installs kagent": (
            {},
            {"main.tf": 'resource "helm_release" "a" {\n  chart = "kagent"\n}\n'},
        ),
        "unknown field": ({}, files(agent=agent(future=True))),
        "unknown field of a model": ({}, files(model=model(future=True))),
        "unknown kind": ({}, files(more=manifest("ScheduledRun", "ops/a", V1, spec={"agent": "medic"}))),
    },
}
"""Edits that fail, by the rule that must report them."""

ONE_WAY = {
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
}
"""Edits that pass."""

WITH_CREDENTIALS: dict[str, Scenario] = {
    "variables and arguments": (
        unknown(),
        unknown(env=env(PASSWORD="tulip", DB="postgres://a:tulip@db.example.com/a"), args=["-ptulip"]),
    ),
    "path of a URL": (
        {},
        hosted("https://mcp.example.com/api/mcp/s/tulipZjQ4NmE3YjktMTIzNC00YWJjLWRlZjA/mcp"),
    ),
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
