"""Build the lock of a kagent 0.x agent. It has the usual lock format, but lists no sandboxes.

`diff` skips an agent whose lock is unchanged, so the digests must cover everything that the review compares.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import chain
from typing import Any

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.json import text_digest
from kagent_render.compiler.controller.v0.model import Member, Use, V0Agent, list_approvals
from kagent_render.compiler.lock.members import OWN_IMAGE_NOTE, describe_model, describe_server
from kagent_render.compiler.lock.model import (
    Lock,
    LockedArtifact,
    LockedBinding,
    LockedCapabilities,
    LockedCredential,
    LockedHarness,
    LockedInput,
    LockedMember,
    LockedPrompt,
    LockedSkill,
    LockedTemplate,
)
from kagent_render.compiler.lock.pin import lock_pins
from kagent_render.manifests import v0
from kagent_render.manifests.config import V0_TARGET
from kagent_render.manifests.decoding import check_variables
from kagent_render.manifests.external import is_external
from kagent_render.manifests.hub import Isolation
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.providers import PROVIDERS


def pin_agent(agent: V0Agent) -> Lock:
    """Build the lock of an agent that compiled. The caller adds the revision digest."""
    members, top = agent.members, agent.members[0]
    variant = "byo" if top.get("spec", "type") == "BYO" else "kagent"
    return Lock(
        agent.pair,
        V0_TARGET,
        LockedHarness(agent.document.ref.api_version, agent.pair.harness, variant, top.image, ""),
        tuple(map(_pin_member, members)),
        LockedCapabilities("kagent", "0.x", ""),
        agents=tuple(map(_describe_member, members)),
        bindings=tuple(
            LockedBinding(member.path, Isolation.DEDICATED, member.path, "") for member in members[1:]
        ),
        prompts=tuple(_pin_prompt(member) for member in members if member.prompt),
        inputs=tuple(_pin_inputs(agent)),
        pins=lock_pins(
            (member.path, use.name, use.pin) for member in members for use in member.uses if use.pin
        ),
        artifacts=tuple(chain.from_iterable(map(pin_skills, members))),
        credentials=tuple(dict.fromkeys(chain.from_iterable(map(_pin_credentials, members)))),
    )


def _pin_prompt(member: Member) -> LockedPrompt:
    is_template = bool(member.get(*v0.DECLARATIVE, "promptTemplate", "dataSources"))
    return LockedPrompt(member.path, is_template, text_digest(member.prompt), member.prompt)


def _describe_member(member: Member) -> LockedMember:
    """Describe an agent's models and tools. Every definition of one is listed, as any could be deployed."""
    if member.document is None:
        return LockedMember(member.path, member.name, note="listed under another path, missing or invalid")
    models, addresses = [], set()
    for use in member.uses:
        if use.kind == "ModelConfig":
            purpose = next((feature for feature in ("memory", "compaction") if feature in use.field), "")
            specs = [as_mapping(definition.value.get("spec")) for definition in use.definitions]
            models += [describe_model(use.name, spec, purpose) for spec in specs or [{}]]
        if use.is_server:
            urls = list(map(_find_url, use.definitions))
            addresses |= {(use.kind, use.name, url) for url in urls or [""]}
    approvals = list_approvals(member)
    servers = tuple(describe_server(kind, name, url, approvals) for kind, name, url in sorted(addresses))
    note = OWN_IMAGE_NOTE if member.image or not member.get(*v0.DECLARATIVE) else ""
    return LockedMember(member.path, member.name, tuple(models), servers, note)


def _find_url(server: Document) -> str:
    """Return the URL at which kagent reaches an MCP server, or "" if the manifest does not tell."""
    ref, spec = server.ref, server.value.get("spec")
    if ref.kind in ("MCPServer", "Service"):
        spec = v0.service_server_spec(server, f"{ref.name}.{ref.namespace}")
    elif ref.kind == "ToolServer":
        spec = get_field(spec, "config", "sse") or get_field(spec, "config", "streamableHttp")
    return str(get_field(spec, "url") or "")


def _digest(value: Any) -> str:
    return text_digest(json.dumps(value, sort_keys=True))


def _describe(document: Document) -> list[Any]:
    """Return the parts of an object to hash, including annotations: kagent copies them to ServiceAccounts."""
    variables = [problem.message for problem in check_variables(document)]
    return [document.value.get("spec"), get_field(document.value, "metadata", "annotations"), variables]


def _pin_member(member: Member) -> LockedTemplate:
    if (document := member.document) is None:
        return LockedTemplate(member.path, member.name, "", "", inline=True)
    return LockedTemplate(
        member.path,
        member.name,
        document.ref.api_version,
        _digest(_describe(document)),
        as_mapping(member.get("metadata", "labels")),
        member.description,
        inline=True,
        external=is_external(document),
    )


def _pin_inputs(agent: V0Agent) -> Iterator[LockedInput]:
    """List the objects that the agents use. An object without a manifest gets a name but no digest."""
    users: defaultdict[tuple[str, str, str, str, bool], dict[str, None]] = defaultdict(dict)
    for member in agent.members:
        for use in (use for use in member.uses if use.kind != "Secret"):
            version = use.definitions[0].ref.api_version if use.definitions else ""
            content = [
                use.data(definition) if use.kind == "ConfigMap" else _describe(definition)
                for definition in use.definitions
            ]
            digest = _digest(content) if content else ""
            users[version, use.kind, use.name, digest, not use.is_deployed][member.path] = None
    for (version, kind, name, digest, external), paths in users.items():
        yield LockedInput(version, kind, name, digest, tuple(paths), external=external)


def pin_skills(member: Member) -> Iterator[LockedArtifact]:
    """List a kagent 0.x agent's skills for its lock, without downloading them or computing digests."""
    if not member.document:
        return
    for field, name, skill in v0.list_skills(member.document):
        source: dict[str, Any] = {"oci": skill}
        if field[2] == "gitRefs":
            url = re.sub(r"(?<=://)[^/]*@", "", skill.get("url") or "")
            git = {"url": url, "commit": skill.get("ref") or "main"}
            source = {"git": git, **({"path": skill["path"]} if skill.get("path") else {})}
        elif field[2] == "s3Refs":
            bucket, _, key = (skill.get("uri") or "").removeprefix("s3://").partition("/")
            region = {"region": skill["region"]} if skill.get("region") else {}
            source = {"s3": {"bucket": bucket, "key": key, "versionId": "", **region}}
        yield LockedArtifact(source, "", (LockedSkill(name, member.path, ""),))


def _pin_credentials(member: Member) -> Iterator[LockedCredential]:
    for use in member.uses:
        if use.kind == "Secret":
            yield LockedCredential(
                member.path, _find_variable(use), use.name, use.keys[0] if use.keys else "*"
            )


def _find_variable(secret: Use) -> str:
    """Return the name of the environment variable that gets a Secret's value, or "" if there is none."""
    value, field = secret.referrer.value, secret.field
    if field[-1] == "apiKeySecret":
        provider = PROVIDERS.get(str(get_field(value, "spec", "provider") or "OpenAI"))
        return provider.key_variable if provider else ""
    return str(get_field(value, *field[:-3], "name")) if field[-5:-4] == ("env",) else ""
