"""Adapt a project so that `kagent-apply run` can start its agents on this machine."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.providers import provider_block
from kagent_render.compiler.targets import ateapi_v1
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import AgentTemplate, ManifestObject, Variant
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.providers import PROVIDERS, fields_in_category

_IMAGE: Final = f"kagent-runtime@sha256:{'1' * 64}"
"""A placeholder. The local backend starts kagent-runtime instead of pulling an image."""

_LOOPBACK: Final = re.compile(r"^(http://|)(?:127\.0\.0\.1|\[::1\])(?=(?::\d+)?(?:/|$))")
"""Matches the start of a loopback URL, unless it uses HTTPS, where changing the host could break TLS."""
_URL_FIELDS: Final = fields_in_category("url")


def preview_config(config: RenderConfig) -> RenderConfig:
    """Return the configuration for compiling a project into local ActorTemplates."""
    if config.locks_only:
        config = replace(config, target=ateapi_v1.TARGET, images={}, capabilities=(), replaces_runtimes=True)
    return replace(config, preview=config.target == ateapi_v1.TARGET)


def use_localhost(inventory: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Replace loopback addresses in model and MCP URLs, because egress rules cannot hold IP addresses.

    Return the updated objects and a warning for each replaced address.
    """
    warnings = []

    def rewrite(url: str, owner: ManifestObject, *field: str) -> str:
        warnings.append(
            owner.document.diagnostic(
                Reason.EGRESS_UNSUPPORTED,
                ("spec", *field),
                "this run replaces the IP address with `localhost`, because Substrate's egress rules allow"
                " only host names",
                hint="write `localhost` here, because `kagent-render render` rejects the IP address",
                severity=Severity.WARNING,
            )
        )
        return _LOOPBACK.sub(r"\1localhost", url)

    models, servers = dict(inventory.model_configs), dict(inventory.mcp_servers)
    for name, model in inventory.model_configs.items():
        section, block = PROVIDERS[model.provider].block, provider_block(model)
        for field in _URL_FIELDS:
            if _LOOPBACK.match(block.get(field) or ""):
                url = rewrite(block[field], model, section, field)
                models[name] = replace(model, spec={**model.spec, section: {**block, field: url}})
    for key, server in inventory.mcp_servers.items():
        if _LOOPBACK.match(server.url):
            url = rewrite(server.url, server, "url")
            servers[key] = replace(server, url=url, spec={**server.spec, "url": url})
    return replace(inventory, model_configs=models, mcp_servers=servers), warnings


def replace_stock_runtimes(inventory: ObjectIndex) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Switch Harnesses to kagent-runtime. Return the new objects and a warning for each feature it lacks."""
    harnesses, warnings = dict(inventory.harnesses), []
    for key, harness in inventory.harnesses.items():
        if harness.variant is Variant.BYO:
            continue
        harnesses[key] = replace(harness, image=_IMAGE, command=(), args=(), memory=None)
        if harness.memory is not None:
            warnings.append(
                harness.document.diagnostic(
                    Reason.CAPABILITY_UNSUPPORTED,
                    ("spec", "kagent", "memory"),
                    "kagent-runtime does not support memory, so memory is disabled in local runs",
                    hint="to try memory, deploy the agent to a cluster with kagent",
                    severity=Severity.WARNING,
                )
            )
    return replace(inventory, harnesses=harnesses), warnings


def map_templates(inventory: ObjectIndex, change: Callable[[AgentTemplate], AgentTemplate]) -> ObjectIndex:
    """Return a copy of a project's objects with `change` applied to every template, even inline ones."""
    agents = {
        key: agent if isinstance(agent.template, str) else replace(agent, template=change(agent.template))
        for key, agent in inventory.agents.items()
    }
    return replace(
        inventory,
        agents=agents,
        templates={key: change(template) for key, template in inventory.templates.items()},
    )
