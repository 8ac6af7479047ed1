"""Let kagent 1.0 agents use the models and MCP servers of other namespaces, as kagent's controller does.

Such a reference has the name `NAMESPACE/NAME`. The object is copied into the agent's namespace under that
name, and so are the Secrets and ConfigMaps that it reads from its own. The rest of the compiler then needs to
know only one namespace, and the lock shows where each object lives.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, TypeVar

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.controller.stand_ins import find_references
from kagent_render.manifests.hub import ManifestObject, McpServer, ModelConfig
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.objects import admits_other_namespaces, get_field

Object = TypeVar("Object", bound=ManifestObject)


def add_shared_objects(index: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Add a copy of each object that another namespace refers to. Report those that do not admit it."""
    models, servers = dict(index.model_configs), dict(index.mcp_servers)
    config_maps, secrets = dict(index.config_maps), dict(index.secrets)
    broken, errors = set(index.broken), []
    for referrer, field, kind, qualified in find_references(index):
        home, _, name = qualified.rpartition("/")
        if not home:
            continue
        namespace = referrer.namespace
        broken.update(
            (kind, namespace, f"{home}/{name}") for kind, scope, name in index.broken if scope == home
        )
        shared = models.get((home, name)) if kind == "ModelConfig" else servers.get((kind, home, name))
        if shared is None:
            continue
        if not admits_other_namespaces(shared.spec):
            message = (
                f"{kind} `{qualified}` does not admit the namespace `{namespace}`, so kagent refuses this"
            )
            hint = f"set `spec.allowedNamespaces` in the {kind}"
            errors.append(
                referrer.document.diagnostic(
                    Reason.CROSS_NAMESPACE_REFERENCE, ("spec", *field), message, hint=hint
                )
            )
        if isinstance(shared, ModelConfig):
            models[namespace, qualified] = _share_model(shared, namespace)
        else:
            servers[kind, namespace, qualified] = _share_server(shared, namespace)
        config_maps |= _share_all(index.config_maps, home, namespace)
        secrets |= _share_all(index.secrets, home, namespace)
    result = replace(
        index,
        model_configs=models,
        mcp_servers=servers,
        config_maps=config_maps,
        secrets=secrets,
        broken=frozenset(broken),
    )
    return result, errors


def _move(shared: Object, namespace: str) -> Object:
    return replace(
        shared, ref=replace(shared.ref, namespace=namespace, name=f"{shared.namespace}/{shared.name}")
    )


def _share_all(
    objects: Mapping[tuple[str, str], Object], home: str, namespace: str
) -> dict[tuple[str, str], Object]:
    return {
        (namespace, f"{home}/{name}"): _move(found, namespace)
        for (scope, name), found in objects.items()
        if scope == home
    }


def _share_model(model: ModelConfig, namespace: str) -> ModelConfig:
    spec: Any = copy.deepcopy(model.spec)
    if spec.get("apiKeySecret"):
        spec["apiKeySecret"] = f"{model.namespace}/{spec['apiKeySecret']}"
    if endpoint := get_field(spec, "foundry", "endpointFrom"):
        endpoint["name"] = f"{model.namespace}/{endpoint['name']}"
    return replace(_move(model, namespace), spec=spec)


def _share_server(server: McpServer, namespace: str) -> McpServer:
    headers = []
    for header in server.headers:
        value = header.value
        if not isinstance(value, str):
            value = replace(value, name=f"{server.namespace}/{value.name}")
        headers.append(replace(header, value=value))
    return replace(_move(server, namespace), headers=tuple(headers), copy_of=server.identity)
