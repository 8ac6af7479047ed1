"""The Hermes profiles of an agent's pod, and the ConfigMap keys of their overlays.

What is known of a plugin's image: the digest behind its reference, and what its `plugin.yaml` says.

What compiling one PlatformAgent with its plugins gives: plain values, before any file.

The PlatformAgents of a root with their plugins, as they come out of preparation.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kagent_render.api.hub import AgentPlugin, PlatformAgent, PluginEnvVar


DEFAULT_PROFILE: Final = "default"
"""The profile of a plugin that names none; its home is the agent's home itself."""

PLATFORM_PROFILE: Final = "platform"
"""The specialist that the agent's image scaffolds when it starts."""

CLUSTER_CLASS_KEY: Final = "profileclass-cluster.overlay.yaml"
"""The overlay of every `cluster-*` profile, outside the names that a profile's own overlay can have."""

UPSTREAM: Final = "gke-labs/kube-agents@f4e8b934"
"""The repository and revision of the operator whose behaviour is modelled."""

ConfiguredPlugin = tuple["AgentPlugin", "PluginConfig"]
"""A plugin and what its `spec.config` says."""

BUILT_IN_PROFILES: Final = (PLATFORM_PROFILE,)
"""The named profiles that exist without anything being onboarded."""


def overlay_key(profile: str) -> str:
    """The ConfigMap key of a profile's overlay."""
    return f"profile-{profile}.overlay.yaml"


def is_cluster_profile(profile: str) -> bool:
    """Whether the profile appears when its cluster is onboarded."""
    return profile.startswith("cluster-")


@dataclass(frozen=True, slots=True)
class HermesManifest:
    """The part of a Hermes `plugin.yaml` that matters before it runs.

    `name` is empty where the file is not there or gives none, so that Hermes takes the directory's.
    """

    name: str
    version: str = ""
    requires_plugins: tuple[str, ...] = ()
    requires_env: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PluginImage:
    """An image pinned by digest.

    `manifest` is None where the image was not or could not be read; `note` then says why, in a clause. With a
    manifest, `note` says what Hermes misses in the image or would pass over.
    """

    reference: str
    digest: str
    manifest: HermesManifest | None = None
    note: str = ""


@dataclass(frozen=True, slots=True)
class PullFailure:
    """An image that its registry does not have, or refuses to give; `cause` is a clause, `hint` an action."""

    reference: str
    cause: str
    hint: str | None = None


@dataclass(frozen=True, slots=True)
class ImageVolumes:
    """Whether the cluster mounts image volumes; `annotation`, `kubeVersion` or `default` decided."""

    supported: bool
    decided_by: str


@dataclass(frozen=True, slots=True)
class PluginVolume:
    """One image volume of the gateway's pod, and where its container `platform-agent` mounts it.

    `reference` is the image with its digest; empty where the plugin names no image.
    """

    plugin: AgentPlugin
    name: str
    reference: str
    pull_policy: str
    mount_path: str


@dataclass(frozen=True, slots=True)
class PluginVariable:
    """One environment variable of the container `platform-agent`, and the plugin that defines it."""

    plugin: AgentPlugin
    index: int
    variable: PluginEnvVar

    @property
    def name(self) -> str:
        """The variable's name."""
        return self.variable.name


@dataclass(frozen=True, slots=True)
class PluginStatus:
    """The status that a plugin has; no time plays a part.

    `target_agents` None is the null of an AgentNotFound, `observed_generation` None that the manifest has no
    generation.
    """

    plugin: AgentPlugin
    phase: str
    reason: str
    message: str
    target_agents: tuple[str, ...] | None
    observed_generation: int | None = None

    @property
    def is_ready(self) -> bool:
        """Whether the condition `Ready` is True."""
        return self.phase == "Ready"


@dataclass(frozen=True, slots=True)
class CompiledAgent:
    """One PlatformAgent with its plugins.

    `selected` are all plugins that name the agent, in name order; `rendered` those of them that the output
    holds. `data` is the ConfigMap's, `config_hash` its digest as the pod's annotation has it. `images` has
    what is known of each rendered plugin's image, by its reference, `pull_failures` the images that cannot be
    had. `configured` are the rendered plugins with their configs as they were read.
    """

    agent: PlatformAgent
    selected: tuple[AgentPlugin, ...]
    rendered: tuple[AgentPlugin, ...]
    image_volumes: ImageVolumes
    data: Mapping[str, str]
    config_hash: str
    volumes: tuple[PluginVolume, ...]
    env: tuple[PluginVariable, ...]
    statuses: tuple[PluginStatus, ...]
    images: Mapping[str, PluginImage]
    pull_failures: Mapping[str, PullFailure] = field(default_factory=dict)
    configured: tuple[ConfiguredPlugin, ...] = ()

    def image_of(self, plugin: AgentPlugin) -> PluginImage | None:
        """The image that the output names for a plugin; None for one that is left out."""
        return self.images.get(plugin.image) if plugin in self.rendered else None


if TYPE_CHECKING:
    from collections.abc import Mapping

    from kagent_render.api.hub import Inventory
    from kagent_render.artifacts.errors import ArtifactError
    from kagent_render.diagnostics.model import Diagnostic, PlatformAgentRef

    ImageOutcome = PluginImage | PullFailure | ArtifactError


@dataclass(frozen=True, slots=True)
class ResolvedImages:
    """What is known of images by their references.

    `taken` is what the output names, `locked` what the committed locks pin, and `current` what registries say
    now where they were asked although a lock pins the image. `unasked` are images whose digest is taken
    although their registry could not be asked, with the reason. `damaged` says of agents why their locks pin
    nothing.
    """

    selected: Mapping[str, ImageOutcome] = field(default_factory=dict)
    locked: Mapping[str, PluginImage] = field(default_factory=dict)
    current: Mapping[str, PluginImage | PullFailure] = field(default_factory=dict)
    unverified: Mapping[str, ArtifactError] = field(default_factory=dict)
    lock_errors: Mapping[PlatformAgentRef, Diagnostic] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class AgentOutcome:
    """A PlatformAgent compiled, or None with its faults; `blocked` where it needs an invalid document."""

    ref: PlatformAgentRef
    compiled: CompiledAgent | None
    errors: tuple[Diagnostic, ...] = ()
    blocked: bool = False


@dataclass(frozen=True, slots=True)
class PlatformAgents:
    """Every PlatformAgent of one root, in order.

    `findings` are told, errors among them, and keep nothing from being written: what they are about is left
    out of the output, as the operator would. `orphans` are the statuses of plugins that no agent takes.
    """

    outcomes: tuple[AgentOutcome, ...] = ()
    diagnostics: tuple[Diagnostic, ...] = ()
    orphans: tuple[PluginStatus, ...] = ()

    @property
    def errors(self) -> list[Diagnostic]:
        """What keeps agents from being written."""
        return [error for outcome in self.outcomes for error in outcome.errors]


def has_platform_agents(inventory: Inventory) -> bool:
    """Whether a root holds anything of the kinds, valid or not."""
    kinds = ("AgentPlugin", "PlatformAgent")
    return bool(
        inventory.platform_agents
        or inventory.agent_plugins
        or any(kind in kinds for kind, *_ in inventory.broken)
    )


@dataclass(frozen=True, slots=True)
class PluginConfig:
    """What of a plugin's config counts: the allowed subtrees, no part of which another value shares.

    `dropped` are the other top-level keys, sorted. `problem` says why the whole text is ignored, empty where
    it is not; it shows in the text's `line`, from 1, or in all of it, and `hint` is an action against it.
    """

    values: Mapping[str, Any] = field(default_factory=dict)
    dropped: tuple[str, ...] = ()
    problem: str = ""
    line: int | None = 1
    hint: str | None = None
