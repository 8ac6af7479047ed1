"""The contents of an agent's lock.

These dataclasses also define the file format: pydantic writes their fields in declaration order, in
camelCase, and omits default values. Renaming or reordering a field changes every rendered lock.

A `path` names a sub-agent, such as `planner/critic`, and is empty for the top agent. Digests have the form
`sha256:<64 hex digits>`. `external` is true for an object that was read from `.kagent/external/`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import Annotated, Any, Final

from pydantic import PlainSerializer, SerializerFunctionWrapHandler, StrictBool, WrapSerializer

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.values import value_class
from kagent_render.manifests.packages.package import PinnedSelection, PluginServer

SCHEMA_VERSION: Final = 4
"""Increased for incompatible format changes. Readers reject newer versions.

Earlier versions are still read, because such a lock may pin digests, be served or be the base of a review.
Version 3 had `fields`, and did not indent lists.
Version 2 had no copies of skills, and named each manifest's file after its ActorTemplate. Version 1 also had
no `agents`, and listed the `settings` among the `inputs`.
"""

SCHEMA_REVISION: Final = 1
"""Increased when fields are added that older readers can ignore."""

SortedMap = Annotated[Mapping[str, str], PlainSerializer(lambda entries: dict(sorted(entries.items())))]
# Without the lambda, pydantic would parse the signature of the built-in function, which is slow.
SortedStrings = Annotated[tuple[str, ...], PlainSerializer(lambda items: sorted(items))]  # noqa: PLW0108
JsonObject = Annotated[Mapping[str, Any], PlainSerializer(lambda entries: {**entries})]

FieldDigests = SortedMap | None
"""A digest of each field of a spec, in locks before version 4. It is only read to verify their revisions."""


def sorted_by(*keys: str) -> WrapSerializer:
    """Return a field annotation that sorts a list by the given camelCase keys when it is written."""

    def serialize(items: Any, handler: SerializerFunctionWrapHandler) -> Any:
        return sorted(handler(items), key=lambda item: [item.get(key, "") for key in keys])

    return WrapSerializer(serialize)


@value_class
class LockSchema:
    """The version of the lock file format."""

    version: int = SCHEMA_VERSION
    revision: int = SCHEMA_REVISION


@value_class
class LockedModel:
    """A model that an agent uses. `purpose` is `memory`, `compaction`, or empty for the one that answers.

    `config` names its ModelConfig. `url` is empty for the provider's public API.
    """

    provider: str
    model: str
    config: str
    purpose: str = ""
    url: str = ""
    options: SortedMap = field(default_factory=dict)


@value_class
class LockedServer:
    """An MCP server that an agent uses. `tools` says whether each `SERVER/TOOL` needs approval.

    `all_tools` says the same of every tool that is not listed. It is empty if the agent cannot call those.
    """

    kind: str
    name: str
    url: str
    all_tools: str = ""
    tools: SortedMap = field(default_factory=dict)


@value_class
class LockedMember:
    """The models and tools of the top agent or a sub-agent. `note` says why they may be incomplete."""

    path: str
    name: str
    models: Annotated[tuple[LockedModel, ...], sorted_by("purpose")] = ()
    servers: Annotated[tuple[LockedServer, ...], sorted_by("name", "kind", "url")] = ()
    note: str = ""


@value_class
class LockedHarness:
    """The agent's Harness, as recorded in its lock."""

    api_version: str
    name: str
    variant: str
    image: str
    external: StrictBool = field(default=False, kw_only=True)
    spec_digest: str
    fields: FieldDigests = field(default=None, kw_only=True)


@value_class
class LockedAgent:
    """The lock's entry for a kagent 1.0 Agent object. `labels` do not affect the revision digest.

    `spec_digest` leaves out an inline template, which has its own entry in `templates`.
    """

    api_version: str
    name: str
    external: StrictBool = field(default=False, kw_only=True)
    spec_digest: str = ""
    fields: FieldDigests = field(default=None, kw_only=True)
    labels: SortedMap = field(default_factory=dict)


@value_class
class LockedTemplate:
    """An agent's or sub-agent's AgentTemplate. `labels` and `description` do not affect the revision.

    If `inline` is true, the template is written inside the Agent called `name`.
    """

    path: str
    name: str
    api_version: str
    external: StrictBool = field(default=False, kw_only=True)
    spec_digest: str
    fields: FieldDigests = field(default=None, kw_only=True)
    labels: SortedMap = field(default_factory=dict)
    description: str = ""
    inline: StrictBool = False

    @property
    def kind(self) -> str:
        """The kind of the object that contains the template."""
        return "Agent" if self.inline else "AgentTemplate"


@value_class
class LockedBinding:
    """A lock's entry for the link from a parent agent to one of its sub-agents.

    `boundary` identifies the sandbox that the sub-agent runs in. It is the path of a Dedicated sub-agent,
    such as `reviewer`, or empty for the top agent's sandbox.
    """

    path: str
    isolation: str
    boundary: str
    description: str


@value_class
class LockedPrompt:
    """An agent's final system prompt. `template` is true if it was expanded from a Go template."""

    path: str
    template: StrictBool
    digest: str
    text: str


@value_class
class LockedInput:
    """An object, or one key of an object such as a ConfigMap, that the agent depends on.

    `used_by` lists the agents that use it, by sub-agent path such as `reviewer/critic`.
    """

    api_version: str
    kind: str
    name: str
    key: str | None = field(default=None, kw_only=True)
    external: StrictBool = field(default=False, kw_only=True)
    digest: str
    used_by: SortedStrings = ("",)


@value_class
class LockedSkill:
    """A skill from an artifact, with the path (such as `reviewer/critic`) of the agent that uses it.

    `file` is its copy, relative to the lock's directory. It is empty if the runtime downloads the skill.
    """

    name: str
    path: str
    digest: str
    file: str = ""


@value_class
class LockedPluginManifest:
    """The name and version of a plugin (a collection of skills), as given in its `plugin.json`.

    `servers` are those in its `mcp.json`, if the runtime starts them.
    """

    name: str
    version: str | None = None
    servers: tuple[PluginServer, ...] = ()


@value_class
class LockedArtifact:
    """An artifact's location and digests. `source` is its OCI, Git or S3 reference."""

    source: JsonObject
    tree_digest: str
    manifest: LockedPluginManifest | None = field(default=None, kw_only=True)
    skills: Annotated[tuple[LockedSkill, ...], sorted_by("path", "name")]

    @property
    def has_copies(self) -> bool:
        """Whether its skills are copied to the output."""
        return any(skill.file for skill in self.skills)

    def to_selection(self) -> PinnedSelection:
        """Return its digests, in the form that the compiler uses."""
        manifest = (self.manifest.name, self.manifest.version) if self.manifest else None
        digests = {skill.name: skill.digest for skill in self.skills}
        return PinnedSelection(
            self.tree_digest, digests, manifest, servers=self.manifest.servers if self.manifest else ()
        )


@value_class
class LockedPin:
    """A lock's entry for the reviewed definitions of an MCP server's tools. Each is one line of JSON.

    `used_by` lists the paths of the agents that select these tools. The runtime uses `digest` to download
    the definitions.
    """

    server: str
    digest: str
    used_by: SortedStrings = ("",)
    tools: tuple[str, ...] = field(kw_only=True)


@value_class
class LockedHeader:
    """An HTTP header that the egress gateway adds to requests to one host.

    Its value is `prefix`, such as `Bearer `, followed by the credential. For a kagent 1.0 Agent, the header
    is sent to one port only, so `hostname` is `host:port`, or just `host` for port 443.
    """

    hostname: str
    header: str
    prefix: str = ""


@value_class
class LockedCredential:
    """An environment variable that comes from a Secret key. The Secret's value is never recorded.

    `bindings` lists the hosts and HTTP headers to which Substrate's egress gateway, if there is one, adds the
    credential. An EgressPolicy's Secret is used only in headers and has no variable, so its `env` is empty.
    """

    boundary: str
    env: str
    name: str
    key: str
    optional: StrictBool = False
    bindings: Annotated[tuple[LockedHeader, ...], sorted_by("hostname", "header")] = ()


@value_class
class LockedEgress:
    """The servers that a sandbox may connect to, each as `scheme://host:port`.

    `rules` holds the matching rules for Substrate's egress gateway, as protobuf JSON. It is None for
    Substrate API versions that have no such rules.
    """

    boundary: str
    origins: SortedStrings
    rules: tuple[JsonObject, ...] | None = None


@value_class
class LockedCapabilities:
    """Identifies the list of supported runtime features that the agent was checked against."""

    record: str
    version: str
    digest: str


@value_class
class LockedAdapter:
    """The name and format version of the adapter module that generated a sandbox's runtime configuration."""

    name: str
    format: str


@value_class
class LockedBoundary:
    """A lock's entry for one sandbox, with the name, spec digest and file of its ActorTemplate.

    `manifest` is relative to the lock's directory. For the target `kagent/v1`, these three values are empty,
    and `builtin_tools` lists the runtime's own tools.
    """

    path: str
    adapter: LockedAdapter
    requirements: SortedStrings
    actor_template: str = ""
    spec_digest: str = ""
    builtin_tools: tuple[str, ...] = ()
    manifest: str = ""


@value_class
class Lock:
    """The contents of one agent's lock file.

    `revision` is empty until the lock is sealed. Except for `pins`, the tuples may be in any order,
    because they are sorted when the lock is written.
    """

    pair: PairRef
    target: str
    harness: LockedHarness
    templates: tuple[LockedTemplate, ...]
    capabilities: LockedCapabilities
    bindings: tuple[LockedBinding, ...] = ()
    prompts: tuple[LockedPrompt, ...] = ()
    inputs: tuple[LockedInput, ...] = ()
    artifacts: tuple[LockedArtifact, ...] = ()
    credentials: tuple[LockedCredential, ...] = ()
    egress: tuple[LockedEgress, ...] = ()
    boundaries: tuple[LockedBoundary, ...] = ()
    schema: LockSchema = LockSchema()
    revision: str = ""
    agent: LockedAgent | None = None
    pins: tuple[LockedPin, ...] = ()
    agents: tuple[LockedMember, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict)

    @property
    def labels(self) -> Mapping[str, str]:
        """The labels of the Agent object or, if there is none, of the top agent's AgentTemplate."""
        return (self.agent or next(template for template in self.templates if not template.path)).labels

    @property
    def actor_templates(self) -> tuple[str, ...]:
        """The names of the current revision's ActorTemplates, one per sandbox."""
        return tuple(boundary.actor_template for boundary in self.boundaries if boundary.actor_template)


def external_flags(lock: Lock) -> dict[tuple[str, str], bool]:
    """Return whether each object in a lock was read from `.kagent/external/`, by kind and name."""
    return {
        **{(locked.kind, locked.name): locked.external for locked in lock.inputs},
        **{(template.kind, template.name): template.external for template in lock.templates},
        **({("Agent", lock.agent.name): lock.agent.external} if lock.agent else {}),
        ("Harness", lock.harness.name): lock.harness.external,
    }
