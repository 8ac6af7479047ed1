"""Build a revision from an in-memory render, and apply the model, key and skill overrides of `run`."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import kagent_render
from kagent_apply.errors import ConfigError
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_apply.revisions.skills import pack_skills
from kagent_apply.revisions.verified import prepare_revision
from kagent_render.compiler.targets.ateapi_v1 import PLACEHOLDER
from kagent_render.manifests.providers import OPTIONS, PROVIDERS

_CONFIG: Final = "KAGENT_CONFIG_JSON"

_PUBLIC_PROVIDERS: Final = [provider for provider in PROVIDERS.values() if provider.default_endpoint]

_KEY_ALIASES: Final = {"GOOGLE_API_KEY": "GEMINI_API_KEY"}
_KEY_VARIABLES: Final = {provider.key_variable for provider in PROVIDERS.values()}
_PORTABLE_OPTIONS: Final = {"model", *(option.key for option in OPTIONS if option.portable)}
"""The model settings that still apply when `--base-url` replaces the provider."""


def build_revision(
    rendered: kagent_render.Revision, pair: str, project: Path, skills: Mapping[str, Path]
) -> PreparedRevision:
    """Return a revision with the content of its skills.

    `skills` maps skill names to local directories that replace the pinned content. A skill that no agent has
    yet is added to the root agent.
    """
    revision = prepare_revision(AgentName(*pair.split("/")), rendered)
    try:
        content = dict(kagent_render.load_skills(rendered.lock, project))
    except kagent_render.RenderError as error:
        raise ConfigError(f"cannot load a skill: {error.message}", error.hint) from None
    members, identity = list(revision.members), revision.revision
    for name, directory in sorted(skills.items()):
        digest, files = kagent_render.load_skill_directory(name, directory)
        content[digest] = files
        identity = "sha256:" + hashlib.sha256(f"{identity} {digest}".encode()).hexdigest()
        for index in [index for index, it in enumerate(members) if name in it.skills.values()] or [0]:
            others = {key: value for key, value in members[index].skills.items() if value != name}
            members[index] = replace(members[index], skills={**others, digest: name})
    return replace(revision, revision=identity, members=tuple(members), skills=pack_skills(content))


@dataclass(frozen=True, slots=True)
class RunOverrides:
    """Computes the environment variables with which `kagent-apply run` overrides models, keys and skills.

    `environment` is the user's shell environment, from which API keys are read.
    """

    model: str
    base_url: str
    environment: Mapping[str, str] = field(repr=False)

    def __call__(self, member: PreparedMember, variables: Mapping[str, str]) -> dict[str, str]:
        """Return the variables to set. Raise DriverRejectedError if a model's key is missing."""
        config = json.loads(variables[_CONFIG])
        agents = list(_walk(config))
        _update_skills(agents, member.skills)
        for agent in agents:
            agent["model"] = self._override_model(agent["model"], member.adapter)
        supplied = {name for name, value in variables.items() if value != PLACEHOLDER}
        result = {_CONFIG: json.dumps(config, ensure_ascii=False, separators=(",", ":"))}
        if self.base_url:  # The original provider is not called, so its credentials are optional.
            missing = {credential.env for credential in member.credentials} - supplied
            result |= {name: "" for name in missing if name in _KEY_VARIABLES or name.startswith("AWS_")}
        for provider in _PUBLIC_PROVIDERS:
            kind, name = provider.runtime_type, provider.key_variable
            models = [agent["model"] for agent in agents if agent["model"]["type"] == kind]
            if not models or name in supplied:
                continue
            # All agents in a process share the variable, so every one of them must use the provider's host.
            host = provider.default_endpoint.removeprefix("https://")
            trusted = all(_uses_host(model, host) for model in models)
            trusted &= f"{kind.upper()}_CUSTOM_HEADERS" not in variables  # It could set Host.
            key = self.environment.get(name) or self.environment.get(_KEY_ALIASES.get(name, name))
            if trusted and key:
                result[name] = key
            elif name not in result:
                _reject_if_required(member, name, host, trusted=trusted)
        return result

    def _override_model(self, model: dict[str, Any], adapter: str) -> dict[str, Any]:
        if self.base_url:
            model = {name: value for name, value in model.items() if name in _PORTABLE_OPTIONS}
            model |= {"type": "openai", "base_url": self.base_url}
            if adapter == "claude":  # Claude Code speaks only Anthropic's API, and appends `/v1` itself.
                model |= {"type": "anthropic", "base_url": self.base_url.rstrip("/").removesuffix("/v1")}
        if self.model:
            model |= {name: self.model for name in ("model", "deployment") if name in model}
        return model


def _walk(agent: dict[str, Any]) -> Iterator[dict[str, Any]]:
    yield agent
    for child in agent.get("sub_agents", ()):
        yield from _walk(child)


def _update_skills(agents: Sequence[dict[str, Any]], skills: Mapping[str, str]) -> None:
    """Update the agents' configuration with the skills that `build_revision` replaced or added."""
    digests = {name: digest.removeprefix("sha256:") for digest, name in skills.items()}
    entries = [entry for agent in agents for entry in agent.get("agent_plugins", {}).get("skills", ())]
    for entry in entries:
        if f"sha256:{entry['sha256']}" not in skills:
            entry["sha256"] = digests[entry["name"]]
    for name in sorted(digests.keys() - {entry["name"] for entry in entries}):
        plugins = agents[0].setdefault("agent_plugins", {})
        plugins.setdefault("skills", []).append({"name": name, "sha256": digests[name]})


def _uses_host(model: Mapping[str, Any], host: str) -> bool:
    """Return whether a model's requests go only to `host`, over verified HTTPS.

    A custom Host header is not allowed, because a CDN could use it to route the request to another server.
    """
    url = model.get("base_url") or f"https://{host}"
    return (
        f"{url}/".startswith(f"https://{host}/")
        and not model.get("tls_insecure_skip_verify")
        and "host" not in map(str.lower, model.get("headers", ()))
    )


def _reject_if_required(member: PreparedMember, variable: str, host: str, *, trusted: bool) -> None:
    hint = (
        f"set {variable}, pass the Secret with `--secrets`, or use a local model with `--base-url`"
        if trusted
        else f"pass the Secret with `--secrets`; {variable} is sent only to {host}, over verified TLS"
    )
    for credential in member.credentials:
        if credential.env == variable and not credential.optional:
            message = f"the model needs the key `{credential.key}` of the Secret `{credential.secret}`"
            raise DriverRejectedError(message, hint)
