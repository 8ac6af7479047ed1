"""The rules that classify a change as widening, narrowing or neutral.

A property without a topic of its own is a `SETTING`, and any change to that widens.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

# Fact values that the classifiers below compare against.
DEDICATED: Final = "Dedicated"
READY: Final = "Ready"
APPROVAL_REQUIRED: Final = "required"
APPROVAL_AMBIGUOUS: Final = "required by only some bindings"
APPROVAL_NOT_REQUIRED: Final = "not required"
PROTECTED: Final = "true"
EGRESS_ENFORCED: Final = "enforced"
PLACEHOLDER_SUFFIX: Final = ", injected by the gateway"
"""Appended to a credential's description if the egress gateway injects it and the agent never sees it."""


class Effect(StrEnum):
    """How a change affects an agent's access. An unknown effect counts as widening."""

    WIDENS = "widens"
    NARROWS = "narrows"
    NEUTRAL = "neutral"


@dataclass(frozen=True, slots=True)
class Classifier:
    """A rule that decides from a setting's old and new value whether the change widens access.

    `text` describes the rule in the generated documentation.
    """

    text: str
    classify: Callable[[str, str], Effect]


def _always(effect: Effect) -> Classifier:
    return Classifier(effect.value, lambda _before, _after: effect)


def _on_transition_to(value: str, effect: Effect, text: str) -> Classifier:
    """Build a rule that classifies a change by whether a setting becomes `value` or stops being `value`.

    Changing to `value` has `effect`, and changing away from it has the opposite effect. Any other change is
    widening.
    """
    other = Effect.NARROWS if effect is Effect.WIDENS else Effect.WIDENS

    def classify(before: str, after: str) -> Effect:
        if after == value:
            return effect
        return other if before == value else Effect.WIDENS

    return Classifier(text, classify)


def _classify_credential(before: str, after: str) -> Effect:
    """Return NARROWS only if the agent loses direct access to a credential that the gateway now injects."""
    return Effect.NARROWS if after == f"{before}{PLACEHOLDER_SUFFIX}" else Effect.WIDENS


def _classify_approval(before: str, after: str) -> Effect:
    stricter = after == APPROVAL_REQUIRED or before == APPROVAL_NOT_REQUIRED
    return Effect.NARROWS if stricter else Effect.WIDENS


def _classify_limit(before: str, after: str) -> Effect:
    """Classify a changed limit: narrowing if it is lowered to a positive number, otherwise widening.

    Zero or a negative number often means unlimited, so lowering a limit that far counts as widening.
    """
    old, new = _parse_number(before), _parse_number(after)
    return Effect.NARROWS if old is not None and new is not None and 0 < new < old else Effect.WIDENS


def _classify_reference(before: str, after: str) -> Effect:
    """Classify a changed image reference: neutral if only the tag differs, and otherwise widening.

    Images are pulled by digest, so the tag alone does not decide what runs.
    """
    old, new = (re.sub(r":[^:/]*$", "", reference) for reference in (before, after))
    return Effect.NEUTRAL if old == new else Effect.WIDENS


def _parse_number(text: str) -> float | None:
    match = re.fullmatch(r"-?\d{1,15}(?:\.\d{1,15})?", text)
    return float(text) if match else None


WIDENS: Final = _always(Effect.WIDENS)
NARROWS: Final = _always(Effect.NARROWS)
NEUTRAL: Final = _always(Effect.NEUTRAL)

LIMIT_CHANGE: Final = Classifier("narrows if lowered to a positive value, otherwise widens", _classify_limit)
CREDENTIAL_CHANGE: Final = Classifier(
    "narrows if the egress gateway now injects the Secret, otherwise widens", _classify_credential
)
SOURCE_CHANGE: Final = Classifier(
    "widens unless the skill was downloaded from its new location", WIDENS.classify
)
REFERENCE_CHANGE: Final = Classifier("neutral if only the tag differs, otherwise widens", _classify_reference)
EGRESS_CHANGE: Final = _on_transition_to(
    EGRESS_ENFORCED, Effect.NARROWS, "narrows if now enforced, otherwise widens"
)
APPROVAL_CHANGE: Final = Classifier("narrows if now required, otherwise widens", _classify_approval)
ISOLATION_CHANGE: Final = _on_transition_to(
    DEDICATED, Effect.NARROWS, "narrows if now Dedicated, otherwise widens"
)
STATUS_CHANGE: Final = _on_transition_to(READY, Effect.WIDENS, "narrows if no longer Ready, otherwise widens")
PROTECTION_CHANGE: Final = _on_transition_to(PROTECTED, Effect.WIDENS, "widens if enabled, otherwise narrows")


@dataclass(frozen=True, slots=True)
class EffectRule:
    """How adding, removing or changing a property, such as a tool, affects an agent's access."""

    added: Classifier
    removed: Classifier
    changed: Classifier


GRANT: Final = EffectRule(WIDENS, NARROWS, WIDENS)
"""The rule for something that gives an agent access, such as a tool or a host."""

ALWAYS_WIDENS: Final = EffectRule(WIDENS, WIDENS, WIDENS)
"""The rule for settings that could either restrict or extend access. Any change counts as widening."""

ALWAYS_NEUTRAL: Final = EffectRule(NEUTRAL, NEUTRAL, NEUTRAL)
"""The rule for settings that do not affect access."""


@dataclass(frozen=True, slots=True)
class Topic:
    """A category of agent properties, such as tools or hosts, with the rule that classifies their changes.

    Attributes:
        name: The identifier in JSON output.
        title: The label in other output formats.
        is_text: Show long values as a line diff.
        implied_by_scope: Omit the change if its whole agent, server or skill was added or removed.
    """

    name: str
    title: str
    description: str
    rule: EffectRule
    is_text: bool = False
    implied_by_scope: bool = False


ABILITY: Final = Topic("ability", "ability", "what an agent can do, such as read Secrets", GRANT)
PERMISSION: Final = Topic("permission", "permission", "an RBAC permission of an agent or its server", GRANT)
AGENT: Final = Topic(
    "agent",
    "sub-agent",
    "an agent bound as a tool; all its properties are compared",
    EffectRule(WIDENS, NARROWS, NEUTRAL),
)
ISOLATION: Final = Topic(
    "isolation",
    "isolation",
    "whether a sub-agent is Shared or Dedicated",
    EffectRule(NEUTRAL, NEUTRAL, ISOLATION_CHANGE),
    implied_by_scope=True,
)
PLUGIN: Final = Topic("plugin", "plugin", "an AgentPlugin", GRANT)
IMAGE: Final = Topic("image", "image", "a runtime image or plugin image digest", GRANT)
COMMAND: Final = Topic("command", "command", "the command or arguments of a Harness", ALWAYS_WIDENS)
VARIANT: Final = Topic(
    "variant", "variant", "the runtime variant of the Harness", GRANT, implied_by_scope=True
)
CREDENTIAL: Final = Topic(
    "credential",
    "credential",
    "a variable read from a Secret",
    EffectRule(WIDENS, NARROWS, CREDENTIAL_CHANGE),
)
BINDING: Final = Topic("binding", "credential binding", "a header that the egress gateway injects", GRANT)
HOST: Final = Topic("host", "host", "a host that an agent may connect to", GRANT)
EGRESS: Final = Topic(
    "egress",
    "egress",
    "whether an agent can connect only to its allowed hosts",
    EffectRule(NEUTRAL, NEUTRAL, EGRESS_CHANGE),
    implied_by_scope=True,
)
ENDPOINT: Final = Topic("endpoint", "endpoint", "a model's URL", GRANT)
SERVER: Final = Topic("server", "MCP server", "an MCP server's URL and transport", GRANT)
TOOL: Final = Topic("tool", "tool", "an enabled MCP tool, or all tools of a server", GRANT)
APPROVAL: Final = Topic(
    "approval",
    "approval",
    "whether a person must approve each call of a tool",
    EffectRule(NEUTRAL, NEUTRAL, APPROVAL_CHANGE),
    implied_by_scope=True,
)
PIN: Final = Topic(
    "pin", "tool pin", "whether a server's tools are pinned", EffectRule(NEUTRAL, WIDENS, NEUTRAL)
)
READ_ONLY: Final = Topic("readOnly", "read-only mark", "a pin's claim that a tool changes nothing", GRANT)
DEFINITION: Final = Topic(
    "definition",
    "tool definition",
    "a pinned tool's description, annotations and schema",
    EffectRule(NEUTRAL, NEUTRAL, WIDENS),
    is_text=True,
)
BUILTIN_TOOLS: Final = Topic(
    "builtinTools", "built-in tools", "the shell and file tools of a stock runtime", GRANT
)
PLUGIN_FILES: Final = Topic(
    "pluginFiles", "plugin files", "a whole plugin package that a stock runtime receives", GRANT
)
MEMORY: Final = Topic("memory", "memory", "memory that outlasts a conversation", GRANT)
HEADER: Final = Topic("header", "header", "a header sent to an MCP server", ALWAYS_WIDENS)
TLS: Final = Topic("tls", "TLS unchecked", "disabled certificate verification", GRANT)
SKILL: Final = Topic("skill", "skill", "a skill's content", GRANT)
SOURCE: Final = Topic(
    "source", "source", "where a skill is downloaded from", EffectRule(NEUTRAL, NEUTRAL, SOURCE_CHANGE)
)
S3_ENDPOINT: Final = Topic(
    "s3Endpoint",
    "S3 endpoint",
    "the default endpoint for S3 skills that do not set `endpoint`",
    SOURCE.rule,
    implied_by_scope=True,
)
REFERENCE: Final = Topic(
    "reference", "reference", "a plugin image's name", EffectRule(NEUTRAL, NEUTRAL, REFERENCE_CHANGE)
)
LIMIT: Final = Topic(
    "limit",
    "limit",
    "a token, turn, time, resource or revision limit",
    EffectRule(WIDENS, WIDENS, LIMIT_CHANGE),
)
VARIABLE: Final = Topic("variable", "variable", "a literal environment variable", ALWAYS_WIDENS)
SETTING: Final = Topic("setting", "setting", "any setting with no specific rule", ALWAYS_WIDENS)
PROFILE: Final = Topic("profile", "profile", "a plugin's target profile", ALWAYS_WIDENS)
CONFIG_KEY: Final = Topic("configKey", "config key", "a plugin configuration value", ALWAYS_WIDENS)
MERGED: Final = Topic(
    "merged", "merged value", "a config key or variable after all plugins are merged", ALWAYS_WIDENS
)
VOLUME: Final = Topic("volume", "mount path", "where a plugin's image is mounted", GRANT)
POD_VOLUME: Final = Topic("podVolume", "volume", "a volume of a kagent 0.x agent's pod", GRANT)
DATA: Final = Topic(
    "data",
    "data",
    "ConfigMap content in a 0.x agent's variables, headers or volumes",
    ALWAYS_WIDENS,
    is_text=True,
)
UNDEPLOYED: Final = Topic(
    "undeployed", "unknown", "a reference to something that is not in the project", GRANT
)
IMAGE_VOLUMES: Final = Topic(
    "imageVolumes",
    "image volumes",
    "whether plugin images are mounted; a newer operator runs them otherwise",
    EffectRule(NEUTRAL, NEUTRAL, WIDENS),
)
STATUS: Final = Topic(
    "status", "status", "a plugin's phase and reason", EffectRule(NEUTRAL, NEUTRAL, STATUS_CHANGE)
)
SUBSTRATE: Final = Topic("substrate", "substrate", "worker pool, snapshot location, pause image", GRANT)
ADDRESS: Final = Topic("address", "address", "the controller URL or tools URL", GRANT)
TARGET: Final = Topic("target", "target", "the render target", GRANT, implied_by_scope=True)
RECORD: Final = Topic(
    "record", "record", "the capability record of the runtime", GRANT, implied_by_scope=True
)
OUTPUT: Final = Topic("output", "output", "the output directory", ALWAYS_WIDENS)
COVERAGE: Final = Topic(
    "coverage", "excluded files", "files that `spec.sources` excludes from the review", GRANT
)
UNEXPLAINED: Final = Topic(
    "unexplained", "unexplained output", "output that the manifests do not produce", GRANT
)
ENTRY_POINT: Final = Topic(
    "entrypoint", "entry point", "an overlay or deployer that the locks may not reflect", ALWAYS_WIDENS
)
DEPENDENCY: Final = Topic(
    "dependency",
    "dependency",
    "an object or file that an agent depends on, but that is not compiled",
    ALWAYS_WIDENS,
)
OTHER: Final = Topic("other", "other", "a difference that no rule covers", ALWAYS_WIDENS)
PROTECTION: Final = Topic(
    "protection",
    "protection",
    "prune protection",
    EffectRule(WIDENS, NARROWS, PROTECTION_CHANGE),
)
PROMPT: Final = Topic("prompt", "prompt", "the expanded system prompt", ALWAYS_NEUTRAL, is_text=True)
OUTPUT_SCHEMA: Final = Topic(
    "outputSchema", "output schema", "the JSON Schema of an agent's answers", ALWAYS_NEUTRAL, is_text=True
)
MODEL: Final = Topic("model", "model", "provider and name of the model", ALWAYS_NEUTRAL)
TUNING: Final = Topic(
    "tuning", "tuning", "sampling, reasoning, streaming and compaction parameters", ALWAYS_NEUTRAL
)
HARMLESS: Final = Topic(
    "harmless", "setting", "a 0.x agent's card, replicas, resources, streaming or compaction", ALWAYS_NEUTRAL
)
DESCRIPTION: Final = Topic(
    "description", "description", "a template or binding description", ALWAYS_NEUTRAL, is_text=True
)
PACKAGE: Final = Topic("package", "package", "plugin package metadata", ALWAYS_NEUTRAL)
PULL_POLICY: Final = Topic("pullPolicy", "pull policy", "a plugin image's pull policy", ALWAYS_NEUTRAL)
LABEL: Final = Topic("label", "label", "a label of an Agent or AgentTemplate", ALWAYS_NEUTRAL)
VERSION: Final = Topic(
    "version",
    "version",
    "an API, adapter or operator version",
    ALWAYS_NEUTRAL,
    implied_by_scope=True,
)
CONFIGURATION: Final = Topic("configuration", "configuration", "other RenderConfig fields", ALWAYS_NEUTRAL)
RENAME: Final = Topic("rename", "renamed", "a new name for the same agent or server", ALWAYS_NEUTRAL)
EDIT: Final = Topic("edit", "edit", "an edit with no effect, such as reordering", ALWAYS_NEUTRAL)

TOPICS: Final = tuple(topic for topic in tuple(globals().values()) if isinstance(topic, Topic))
"""All categories of change, most important first."""

RANK: Final = {topic.name: rank for rank, topic in enumerate(TOPICS)}
