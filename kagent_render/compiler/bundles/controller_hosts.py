"""Find the hosts that kagent 1.1's controller allows besides those that an agent's models and tools call.

The controller does not know which settings are addresses. It allows the origin of every string in a model's
configuration that parses as a URL, so even `ollama.options.stop: https://example.org` opens a host to the
agent's shell. It also allows a Harness's OpenTelemetry collectors, and the public API of some providers.

The rules for models follow `agentConfigDestinations`, and those for collectors follow `Destinations`:
https://github.com/kagent-dev/kagent/blob/1728858c3b60e94f5c637b3cd3227310f859ba94/go/core/internal/translator/adkconfig/builder.go#L299-L364
https://github.com/kagent-dev/kagent/blob/1728858c3b60e94f5c637b3cd3227310f859ba94/go/core/internal/translator/otel.go#L50-L67
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple
from urllib.parse import unquote

from kagent_render.common.formats.fields import walk_fields
from kagent_render.common.urls import DEFAULT_PORTS, MAX_PORT, Destination
from kagent_render.compiler.model.bundle import Bundle
from kagent_render.compiler.model.connections import OLLAMA_CLOUD, EgressUse, ResolvedModel, uses_ollama_cloud
from kagent_render.compiler.model.env import Provenance
from kagent_render.compiler.model.origins import host_problem, url_origin
from kagent_render.manifests.hub import Harness, ModelConfig
from kagent_render.manifests.providers import PROVIDERS
from kagent_render.revision.terms import Variant

# `parse_url` refuses the URLs that programs read differently. Here only Go's reading counts, and a URL that
# we overlooked would be a host that nobody reviews.
_GO_URL: Final = re.compile(
    r"""
    (?: (?P<scheme> [a-z][a-z0-9+.-]* ) : )? //
    (?: [^/?\#\s]* @ )?
    (?P<host> [^/?\#@\s:]+ | \[ [^/?\#@\s]+ \] )
    (?: : 0* (?P<port> [0-9]{1,9} )? )?
    (?: [/?] [^\#\x00-\x1f\x7f]* )?
    (?: \# .* )?
    """,
    re.VERBOSE | re.IGNORECASE | re.ASCII | re.DOTALL,
)

_OLLAMA_CATALOG: Final = frozenset(
    {
        "deepseek-v4-flash:0731",
        "deepseek-v4-pro:0813",
        "deepseek-v4.1-flash",
        "gemma4:31b",
        "glm-5.1",
        "glm-5.2",
        "glm-5.3",
        "glm-5.3-flash",
        "gpt-oss:120b",
        "gpt-oss:20b",
        "kimi-k2.6",
        "kimi-k2.7-code",
        "kimi-k3",
        "minimax-m2.7",
        "minimax-m3",
        "mistral-large-3:675b",
        "nemotron-3-nano:30b",
        "nemotron-3-super",
        "nemotron-3-ultra",
        "qwen3.5:397b",
    }
)
"""The models that kagent 1.1.1 sends to Ollama's cloud service even without the tag `cloud`:
https://github.com/kagent-dev/kagent/blob/1728858c3b60e94f5c637b3cd3227310f859ba94/go/adk/pkg/models/ollama.go#L48-L69
"""

_LOCAL_OLLAMA: Final = "http://localhost:11434"


class MentionedUrl(NamedTuple):
    """A URL in a setting. `origin` is None if no egress rule can allow it, which stops the agent."""

    origin: str | None
    field: Provenance


def controller_uses(bundle: Bundle) -> Iterator[EgressUse]:
    """Yield the further hosts that the controller allows. None of them gets a model's credential."""
    for url in list_collectors(bundle.harness):
        if url.origin:
            yield EgressUse(url.origin, url.field, None)
    for provider in _list_searched_models(bundle):
        if origin := _find_second_address(provider):
            yield EgressUse(origin, Provenance(provider.model.document, ("spec", "provider")), None)
    for url in list_model_urls(bundle):
        if url.origin:
            yield EgressUse(url.origin, url.field, None, is_from_setting=True)


def _list_searched_models(bundle: Bundle) -> tuple[ResolvedModel, ...]:
    # For Claude Code and Codex, the controller allows only the model's endpoint.
    return bundle.providers if bundle.harness.variant in (Variant.KAGENT, Variant.BYO) else ()


def _find_second_address(provider: ResolvedModel) -> str | None:
    """Return the origin that stays open although the model's key goes to another one."""
    if provider.model.provider in ("OpenAI", "Anthropic"):
        return url_origin(PROVIDERS[provider.model.provider].default_endpoint)
    if provider.model.provider == "Ollama" and provider.block.get("host"):
        return url_origin(provider.endpoint or "")
    return None


def list_model_urls(bundle: Bundle) -> Iterator[MentionedUrl]:
    """Yield the URLs among the settings that the controller passes on for a sandbox's models."""
    for provider in _list_searched_models(bundle):
        model = provider.model
        info = PROVIDERS[model.provider]
        texts = list(walk_fields(model.spec.get("defaultHeaders"), ("spec", "defaultHeaders")))
        if model.provider != "AzureOpenAI":  # There, the deployment takes the place of the model's name.
            texts.append((("spec", "model"), model.model))
        for option in info.options:
            # Bedrock's free-form fields are passed on as bytes, which the controller does not search.
            is_searched = option.key is not None and option.field != "additionalModelRequestFields"
            # The addresses have checks of their own.
            if is_searched and option.category != "url":
                texts += walk_fields(provider.block.get(option.field), ("spec", info.block, option.field))
        for field, text in texts:
            yield from _read_url(text, Provenance(model.document, field))


def list_collectors(harness: Harness) -> Iterator[MentionedUrl]:
    """Yield the collector of each OpenTelemetry signal that a Harness's variables leave turned on."""
    values = {entry.name: entry.value or "" for entry in harness.env}
    if values.get("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return
    used = set()
    for signal in ("TRACES", "METRICS", "LOGS"):
        exporters = values.get(f"OTEL_{signal}_EXPORTER") or "otlp"
        if "otlp" not in exporters.split(","):
            continue
        own = f"OTEL_EXPORTER_OTLP_{signal}_ENDPOINT"
        used.add(own if values.get(own) else "OTEL_EXPORTER_OTLP_ENDPOINT")
    for index, entry in enumerate(harness.env):
        if entry.name in used:
            field = Provenance(harness.document, ("spec", "env", index, "value"))
            yield from _read_url(values[entry.name], field)


def _read_url(text: str, field: Provenance) -> Iterator[MentionedUrl]:
    """Yield a text's origin if Go finds a host in it, as in `https://user@*.example.org/a b`."""
    url = _GO_URL.fullmatch(text)
    if url is None:
        return
    scheme = (url["scheme"] or "").lower()
    # Go decodes the letters outside ASCII, and its lower case of a dotted capital I is a plain `i`.
    host = unquote(url["host"]).replace("\u0130", "i").lower().removesuffix(".")
    port = int(url["port"] or DEFAULT_PORTS.get(scheme, 0))
    if scheme in DEFAULT_PORTS and port <= MAX_PORT and host_problem(host.removeprefix("*.")) is None:
        yield MentionedUrl(str(Destination(scheme, host, port)), field)
    else:
        yield MentionedUrl(None, field)


def is_ollama_cloud_model(model: ModelConfig) -> bool:
    """Return whether the controller takes a model's name for one of Ollama's cloud service."""
    return model.model in _OLLAMA_CATALOG or model.model.endswith((":cloud", "-cloud"))


def route_ollama(provider: ResolvedModel) -> ResolvedModel:
    """Send an Ollama model's key where the controller does: to one fixed host, and only for a cloud model."""
    if not uses_ollama_cloud(provider.model):
        return provider
    if is_ollama_cloud_model(provider.model):
        return replace(provider, origins=(f"{OLLAMA_CLOUD}:443",))
    without_key = tuple(variable for variable in provider.env if variable.name != provider.key_variable)
    origins = provider.origins if provider.block.get("host") else (_LOCAL_OLLAMA,)
    return replace(provider, env=without_key, origins=origins)
