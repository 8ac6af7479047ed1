"""Repositories whose cold `diff` used to build as much as in real ones. They have one agent, in `agents/`."""

from tests.review.access.objects import V0, Json, binding, manifest, role, to_yaml
from tests.review.inventory.repository import flux

_PROSE = "The ai setting, as in http://docs.example.com/a:80, which has nothing to do with agents."
_SOURCE = {"kind": "GitRepository", "name": "flux-system"}


def write_agents(prompt: str) -> Json:
    model = {"provider": "OpenAI", "model": "small", "apiKeySecret": "login", "apiKeySecretKey": "key"}
    spec = {"type": "Declarative", "declarative": {"modelConfig": "chat", "systemMessage": prompt}}
    objects = [
        manifest("ModelConfig", "ai/chat", V0, spec=model),
        manifest("Agent", "ai/clerk", V0, spec=spec),
    ]
    return {"agents/all.yaml": to_yaml(objects)}


def _write_operator(directory: str, name: str, *others: Json) -> Json:
    """Return an application with roles of its own. Its CRD happens to name the agents' namespace."""
    fields = {"mode": {"type": "string", "description": _PROSE}}
    versions = [{"name": "v1", "schema": {"openAPIV3Schema": {"properties": fields}}}]
    pod = {
        "containers": [{"name": "main", "image": "r.example.com/a:1"}],
        "volumes": [{"name": "settings", "configMap": {"name": name}}],
    }
    labels = {"app": name}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    objects = [
        manifest("CustomResourceDefinition", name, "apiextensions.k8s.io/v1", spec={"versions": versions}),
        manifest("ConfigMap", name, data={"settings": _PROSE}),
        manifest("Deployment", name, "apps/v1", spec=spec),
        manifest("Secret", name, stringData={"password": "dummy"}),  # kustomize then runs twice.
        role(name),
        binding(name, name, f"{name}/{name}"),
    ]
    # A strategic merge patch makes kustomize load its schema, which takes 0.1 s.
    patch = to_yaml([manifest("Deployment", name, "apps/v1", spec={"replicas": 2})])
    return {
        f"{directory}/{name}/all.yaml": to_yaml([*objects, *others]),
        f"{directory}/{name}/kustomization.yaml": {"resources": ["all.yaml"], "patches": [{"patch": patch}]},
    }


def generate_fleet(shape: str, count: int) -> Json:
    """Return small applications for `apps`, or operators that each have an undeployed copy for `vendor`."""
    files = write_agents("Help.")
    files["cluster/agents.yaml"] = flux("./agents", "agents", sourceRef=_SOURCE)
    for name in (f"app{index}" for index in range(count)):
        deployer = flux(f"./apps/{name}", name, sourceRef=_SOURCE)
        if shape == "apps":  # No root lists the Kustomization, and a component adds another.
            deployer["spec"] |= {"components": ["../../database"], "postBuild": {"substitute": {"APP": name}}}
            files |= _write_operator("apps", name) | {f"cluster/{name}.yaml": deployer}
            files["database/kustomization.yaml"] = {"kind": "Component", "resources": ["ks.yaml"]}
            files["database/ks.yaml"] = flux("./postgres", "${APP}-db", sourceRef=_SOURCE)
            files["postgres/all.yaml"] = manifest("ConfigMap", "${APP}-db")
        else:  # The copy has a policy without a namespace.
            deployer["spec"]["targetNamespace"] = name
            files |= _write_operator("apps", name) | {f"cluster/{name}.yaml": deployer}
            policy = manifest("AuthorizationPolicy", name, "security.istio.io/v1", spec={})
            files |= _write_operator("vendor", name, policy)
    return files
