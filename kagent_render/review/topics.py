"""What a change does to what an agent may do or reach.

The table of rules: what is compared, in the order of its weight, and what each change of it does.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

DEDICATED: Final = "Dedicated"
"""How the isolation of an agent with a runtime of its own is written."""

MOUNTED: Final = "mounted"
"""How image volumes that the cluster mounts are written."""

PLACEHOLDER_SUFFIX: Final = ", behind a placeholder"
"""What is added to a credential that a runtime has no value of: the egress gateway puts it in."""

EGRESS_ENFORCED: Final = "held to by a policy"
"""How egress that something enforces is written."""

READY: Final = "Ready"
"""How the status of a plugin that works is written."""

PROTECTED: Final = "true"
"""How a retention that GitOps tools must not prune is written."""


class Effect(StrEnum):
    """The three effects; what cannot be judged widens."""

    WIDENS = "widens"
    NARROWS = "narrows"
    NEUTRAL = "neutral"


@dataclass(frozen=True, slots=True)
class Classifier:
    """One cell of the table of rules: in words, and as a function of the values before and after."""

    text: str
    classify: Callable[[str, str], Effect]


def _always(effect: Effect) -> Classifier:
    return Classifier(effect.value, lambda _before, _after: effect)


def _on_transition_to(value: str, effect: Effect, text: str) -> Classifier:
    """One effect when a value becomes `value`, the other when it was; two other values cannot be judged."""
    other = Effect.NARROWS if effect is Effect.WIDENS else Effect.WIDENS

    def judge(before: str, after: str) -> Effect:
        if after == value:
            return effect
        return other if before == value else Effect.WIDENS

    return Classifier(text, judge)


def _classify_credential(before: str, after: str) -> Effect:
    """The same credential may leave the environment; any other change of one gives an agent another one."""
    return Effect.NARROWS if after == f"{before}{PLACEHOLDER_SUFFIX}" else Effect.WIDENS


def _classify_limit(before: str, after: str) -> Effect:
    """Many programs take nought, and less, for no limit."""
    old, new = _parse_number(before), _parse_number(after)
    return Effect.NARROWS if old is not None and new is not None and 0 < new < old else Effect.WIDENS


def _parse_number(text: str) -> float | None:
    match = re.fullmatch(r"-?\d{1,15}(?:\.\d{1,15})?", text)
    return float(text) if match else None


WIDENS: Final = _always(Effect.WIDENS)
NARROWS: Final = _always(Effect.NARROWS)
NEUTRAL: Final = _always(Effect.NEUTRAL)

LIMIT_CHANGE: Final = Classifier("widens, or narrows when lowered and above 0", _classify_limit)
CREDENTIAL_CHANGE: Final = Classifier(
    "widens, or narrows when it leaves the environment", _classify_credential
)
EGRESS_CHANGE: Final = _on_transition_to(
    EGRESS_ENFORCED, Effect.NARROWS, "widens, or narrows when a policy holds to it"
)
ISOLATION_CHANGE: Final = _on_transition_to(
    DEDICATED, Effect.NARROWS, "widens, or narrows when it becomes Dedicated"
)
MOUNT_CHANGE: Final = _on_transition_to(MOUNTED, Effect.WIDENS, "widens when mounted, or narrows")
STATUS_CHANGE: Final = _on_transition_to(
    READY, Effect.WIDENS, "widens, or narrows when it is Ready no longer"
)
PROTECTION_CHANGE: Final = _on_transition_to(PROTECTED, Effect.WIDENS, "widens when turned on, or narrows")


@dataclass(frozen=True, slots=True)
class EffectRule:
    """What it does when something is added, removed or changed."""

    added: Classifier
    removed: Classifier
    changed: Classifier


GRANT: Final = EffectRule(WIDENS, NARROWS, WIDENS)
"""The rule of what an agent has or has not."""

ALWAYS_WIDENS: Final = EffectRule(WIDENS, WIDENS, WIDENS)
"""The rule of what may as well restrain an agent as let it loose."""

ALWAYS_NEUTRAL: Final = EffectRule(NEUTRAL, NEUTRAL, NEUTRAL)
"""The rule of what changes neither what an agent may do nor what it may reach."""


@dataclass(frozen=True, slots=True)
class Topic:
    """One row of the table; `name` is for programs, `title` for people, and `about` explains it.

    Where `is_text`, the difference of two values is told line by line, and always of the prompt. One that
    `follows` tells nothing where what it goes away with came or went.
    """

    name: str
    title: str
    description: str
    rule: EffectRule
    is_text: bool = False
    implied_by_scope: bool = False


AGENT: Final = Topic("agent", "sub-agent", "an agent that is bound", GRANT)
ISOLATION: Final = Topic(
    "isolation",
    "isolation",
    "whose runtime a bound agent shares",
    EffectRule(NEUTRAL, NEUTRAL, ISOLATION_CHANGE),
    implied_by_scope=True,
)
PLUGIN: Final = Topic("plugin", "plugin", "a plugin of a platform agent", GRANT)
IMAGE: Final = Topic("image", "image", "the image of a runtime, the digest of a plugin's image", GRANT)
VARIANT: Final = Topic("variant", "variant", "the runtime variant of the Harness", GRANT)
CREDENTIAL: Final = Topic(
    "credential",
    "credential",
    "a variable that comes out of a Secret",
    EffectRule(WIDENS, NARROWS, CREDENTIAL_CHANGE),
)
BINDING: Final = Topic(
    "binding", "credential binding", "a header of a host where the egress gateway puts a credential", GRANT
)
HOST: Final = Topic("host", "host", "an origin that a runtime may reach", GRANT)
EGRESS: Final = Topic(
    "egress",
    "egress",
    "whether a runtime is held to its hosts",
    EffectRule(NEUTRAL, NEUTRAL, EGRESS_CHANGE),
    implied_by_scope=True,
)
ENDPOINT: Final = Topic("endpoint", "endpoint", "the address of a model", GRANT)
SERVER: Final = Topic("server", "MCP server", "an MCP server: its address and transport", GRANT)
TOOL: Final = Topic("tool", "tool", "a selected tool of an MCP server", GRANT)
HEADER: Final = Topic("header", "header", "a request header to an MCP server", ALWAYS_WIDENS)
TLS: Final = Topic("tls", "TLS unchecked", "certificates that nobody checks", GRANT)
SKILL: Final = Topic("skill", "skill", "a skill by its content", GRANT)
LIMIT: Final = Topic(
    "limit",
    "limit",
    "a number of tokens, turns, seconds or revisions",
    EffectRule(WIDENS, WIDENS, LIMIT_CHANGE),
)
VARIABLE: Final = Topic("variable", "variable", "a literal of the environment", ALWAYS_WIDENS)
SETTING: Final = Topic("setting", "setting", "a setting without a row of its own", ALWAYS_WIDENS)
PROFILE: Final = Topic("profile", "profile", "the profile that a plugin is for", ALWAYS_WIDENS)
CONFIG_KEY: Final = Topic("configKey", "config key", "a key of a plugin's config", ALWAYS_WIDENS)
VOLUME: Final = Topic("volume", "mount path", "where a plugin's image is mounted", GRANT)
IMAGE_VOLUMES: Final = Topic(
    "imageVolumes",
    "image volumes",
    "whether the cluster mounts images of plugins",
    EffectRule(NEUTRAL, NEUTRAL, MOUNT_CHANGE),
)
STATUS: Final = Topic(
    "status", "status", "phase and reason of a plugin's status", EffectRule(NEUTRAL, NEUTRAL, STATUS_CHANGE)
)
SUBSTRATE: Final = Topic("substrate", "substrate", "worker pool, snapshot location, pause image", GRANT)
ADDRESS: Final = Topic("address", "address", "the controller, and the tools of Dedicated agents", GRANT)
TARGET: Final = Topic("target", "target", "the target of RenderConfig", GRANT)
RECORD: Final = Topic("record", "record", "the capability record of the runtime", GRANT)
OUTPUT: Final = Topic("output", "output", "the output folder of RenderConfig", ALWAYS_WIDENS)
EARLIER: Final = Topic(
    "earlier", "earlier ActorTemplate", "a retained ActorTemplate that the base does not have", GRANT
)
OTHER: Final = Topic("other", "other", "an edit or a file that differs, and no row tells why", ALWAYS_WIDENS)
PROTECTION: Final = Topic(
    "protection",
    "protection",
    "whether pruning spares earlier revisions",
    EffectRule(WIDENS, NARROWS, PROTECTION_CHANGE),
)
PROMPT: Final = Topic(
    "prompt", "prompt", "the system prompt as the model gets it", ALWAYS_NEUTRAL, is_text=True
)
MODEL: Final = Topic("model", "model", "provider and name of the model", ALWAYS_NEUTRAL)
TUNING: Final = Topic("tuning", "tuning", "sampling and effort of a model", ALWAYS_NEUTRAL)
DESCRIPTION: Final = Topic(
    "description", "description", "of a template or a binding", ALWAYS_NEUTRAL, is_text=True
)
SOURCE: Final = Topic("source", "source", "where a skill comes from, its content apart", ALWAYS_NEUTRAL)
PACKAGE: Final = Topic("package", "package", "the plugin around skills, or in an image", ALWAYS_NEUTRAL)
REFERENCE: Final = Topic(
    "reference", "reference", "name and pull policy of an image, its digest apart", ALWAYS_NEUTRAL
)
REQUIREMENT: Final = Topic(
    "requirement", "requirement", "a capability that agents need", ALWAYS_NEUTRAL, implied_by_scope=True
)
LABEL: Final = Topic("label", "label", "a label of a template", ALWAYS_NEUTRAL)
VERSION: Final = Topic(
    "version",
    "version",
    "of a manifest, an adapter's format, the operator",
    ALWAYS_NEUTRAL,
    implied_by_scope=True,
)
CONFIGURATION: Final = Topic(
    "configuration", "configuration", "RenderConfig else: agents tell what it does to them", ALWAYS_NEUTRAL
)
SHAPE: Final = Topic(
    "shape",
    "shape",
    "of every ActorTemplate: where a target has what, and what is fixed",
    ALWAYS_NEUTRAL,
    implied_by_scope=True,
)
EDIT: Final = Topic("edit", "edit", "of a field that other rows tell, with no effect on any", ALWAYS_NEUTRAL)
RETAINED: Final = Topic("retained", "retained", "an earlier revision that stays", ALWAYS_NEUTRAL)

TOPICS: Final = tuple(topic for topic in tuple(globals().values()) if isinstance(topic, Topic))
"""Every row, the weightiest first."""

RANK: Final = {topic.name: rank for rank, topic in enumerate(TOPICS)}
"""The place of each topic in the table."""
