"""List what one lock allows. A risk is a *grant* that the head has and the base lacks.

Tools, hosts and Secrets have grants of their own. All other lines of an object form one grant together,
unless `_HARMLESS` or `_JUDGED` lists them, so a field that is added to a schema cannot pass unnoticed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple

from kagent_render.common.values import fingerprint
from kagent_render.compiler.lock.model import Lock, LockedSandbox
from kagent_render.manifests.objects import image_repository, walk_keys_and_strings
from kagent_render.manifests.packages.package import is_text
from kagent_render.manifests.providers import fields_in_category
from kagent_render.review.locks.agent import LockedAgent, ObjectKey
from kagent_render.review.locks.hidden import list_hidden_runs

RULES: Final = ("ability", "egress", "credential", "workload", "source", "hidden-text", "unreviewed")

_TUNING: Final = "|".join([*fields_in_category("tuning"), *fields_in_category("limit")])
_HARMLESS: Final = (
    r"\w+/(description|apiVersion|labels\..*|timeout|sseReadTimeout|terminateOnClose)",
    r"Agent(Template)?/(systemPrompt|promptTemplate|outputSchema|a2aConfig|modelConfig\.name).*",
    r"Agent(Template)?/tools\[[^]]*\]\.description",
    rf"ModelConfig/(model|stream|(?!defaultHeaders)\w+\.(options\.)?(timeout|{_TUNING}))",
    r"Harness/(allowedAgentTemplates.*|\w+\.compaction\.\w+(Interval|Size|Threshold))",
    r"\w+/(env\.\w*LOG_LEVEL|imagePullPolicy)",
    r"(Harness|RenderConfig)/(substrate|workload)\.(resources\..*|probeTimeoutSeconds)",
)
"""The lines, as `KIND/FIELD`, that cannot change what an agent reaches."""
_JUDGED: Final = (
    r"Agent(Template)?/(tools\[[^]]*\](\.isolation)?|files\[.*|egressPolicyRefs.*)",
    r"Agent(Template)?/skills\.[^.]+\.(git\..*|s3\..*|oci|path)",
    r"Agent(Template)?/plugins\[\d+\]\.(?!servers).*",
    r"\w*MCPServer/pinned\[.*|EgressPolicy/destinations|AgentPlugin/(resolved.*|predicted)",
)
"""The lines that may widen access, and whose results have grants of their own or are shown in full."""
_RULE_BY_KIND: Final = {
    **dict.fromkeys(("ModelConfig", "RemoteMCPServer", "ConfigMap", "Secret"), "credential"),
    **dict.fromkeys(("Harness", "MCPServer", "AgentPlugin", "PlatformAgent", "RenderConfig"), "workload"),
}


class Grant(NamedTuple):
    """One thing that a lock allows.

    Attributes:
        key: Two grants with the same rule and key allow the same. It may hold a credential.
        cause: The object under which the review shows it.
        text: Says what it allows. If empty, the edited lines of `cause` say so.
        is_shared: Whether a new agent may have it because another one in its project and namespace does.
        holders: The path and the template of the agent that has it. Renaming one of them changes nothing.
    """

    rule: str
    key: tuple[object, ...]
    cause: ObjectKey
    text: str = ""
    is_shared: bool = False
    holders: tuple[object, ...] = ("",)


@cache
def is_harmless(kind: str, field: str) -> bool:
    """Return whether an edit of a line passes both gates."""
    return any(re.fullmatch(pattern, f"{kind}/{field}") for pattern in _HARMLESS)


@cache
def is_setting(kind: str, field: str) -> bool:
    """Return whether a line is a part of its object's own grant."""
    return not any(re.fullmatch(pattern, f"{kind}/{field}") for pattern in (*_HARMLESS, *_JUDGED))


def list_grants(agent: LockedAgent) -> Iterator[Grant]:
    """Yield everything that an agent's lock allows."""
    for key in agent.objects:
        if settings := _read_settings(agent, key):
            rule = _RULE_BY_KIND.get(key[0], "unreviewed")
            is_shared = key[0] in ("ModelConfig", "Harness", "RenderConfig")
            yield Grant(rule, (key[0], settings), key, is_shared=is_shared)
    yield from _list_tool_grants(agent)
    for sandbox in agent.sandboxes:
        yield from _list_sandbox_grants(agent, sandbox)
    yield from _list_hidden_text(agent)


def _read_settings(agent: LockedAgent, key: ObjectKey) -> tuple[tuple[str, str], ...]:
    """Return what identifies an object, which includes its name if that decides what an agent gets."""
    is_named = key[0] in ("ConfigMap", "MCPServer") or "external" in agent.objects[key]
    settings = []
    for field, value in sorted(agent.objects[key].items()):
        is_empty_block = value == {} and key[0] in ("ModelConfig", "Harness") and "." not in field
        if is_setting(key[0], field) and value != "(in the prompt)" and not is_empty_block:
            is_image = re.fullmatch(r"((workload|deployment)\.)?image|images\.\w+", field)
            settings.append((field, image_repository(str(value)) if is_image else fingerprint(value)))
    return (*settings, key) if settings and is_named else tuple(settings)


def _list_tool_grants(agent: LockedAgent) -> Iterator[Grant]:
    for tool in agent.tools:
        if tool.needs_approval:
            continue
        key, owner = (_read_settings(agent, tool.server), tool.name), agent.find_owner(tool.path)
        name = f"all tools of {tool.server[1]}" if tool.name == "*" else tool.name
        # Even a tool that only reads may read Secrets, and the lock cannot tell.
        text = f"can now call {name} without approval ({tool.danger or 'read-only, says its pin'})"
        yield Grant("ability", (*key, tool.danger), owner, text, holders=(tool.path, owner))


def _list_sandbox_grants(agent: LockedAgent, sandbox: LockedSandbox) -> Iterator[Grant]:
    assert isinstance(agent.lock, Lock)
    runs_code, owner = agent.runs_code(sandbox), agent.find_owner(sandbox.path)
    members = [path for path in agent.lock.agents if agent.lock.find_sandbox(path) == sandbox.path]
    for origin, headers in sandbox.reaches.items():
        host = format_host(origin)
        cause = _find_mention(agent, host.rpartition("/")[2]) or owner
        if cause[0] == "ModelConfig":
            yield Grant("credential", (origin,), cause, f"the conversations go to {host}", True)
        # Every sandbox reaches its model and its controller, but no object names the latter.
        is_basic = cause == owner or cause[0] == "ModelConfig"
        for member in (members[:1] if is_basic else members) if runs_code else ():
            text = f"can now send any request to {host}"
            yield Grant("egress", (origin,), cause, text, is_basic, (member, agent.find_owner(member)))
        for field, header in headers.items():
            name, _, key = header.get("secret", "").rpartition("/")
            sent = f"Secret {agent.ref.namespace}/{name} (key {key})" if name else "the sandbox's token"
            identity = origin, field, sent, fingerprint(header.get("actorJwt"))
            yield Grant("credential", identity, cause, f"{sent} goes to {host}", True)
    for variable in sandbox.secrets:
        secret = variable["secret"]
        cause = _find_mention(agent, secret.rpartition("/")[0]) or owner
        yield Grant("credential", (sandbox.path, secret), cause, f"its sandbox can read Secret {secret}")


def _find_mention(agent: LockedAgent, text: str) -> ObjectKey | None:
    """Return the first object whose settings contain `text`."""
    for key, lines in agent.objects.items():
        if any(text in str(value) for field, value in lines.items() if not is_harmless(key[0], field)):
            return key
    return None


def _list_hidden_text(agent: LockedAgent) -> Iterator[Grant]:
    for key, lines in agent.objects.items():
        texts = list(walk_keys_and_strings(lines))
        for tool in agent.tools:
            if tool.pin and tool.server == key:
                texts += walk_keys_and_strings(tool.pin.definition)
        for skill in (agent.skills[text] for text in tuple(texts) if text in agent.skills):
            texts += (
                file.data.decode(errors="replace") for file in skill.files.values() if is_text(file.data)
            )
        for runs in filter(None, map(list_hidden_runs, texts)):
            yield Grant("hidden-text", tuple(runs), key, "has invisible text, which a model can read")


def format_host(origin: str) -> str:
    """Return `api.example.com` for `https://api.example.com:443`."""
    return origin.removeprefix("https://").removesuffix(":443")
