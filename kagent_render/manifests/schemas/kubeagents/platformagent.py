"""The PlatformAgent model (`kubeagents.x-k8s.io/v1alpha1`).

Only the fields that affect plugins are validated. Unknown fields are allowed.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Final

from pydantic import Field

from kagent_render.common.formats.document import Document
from kagent_render.manifests import hub
from kagent_render.manifests.schemas.base import (
    CrossFieldRule,
    Integer,
    ListMap,
    ListSet,
    OpenModel,
    Positive,
    Sensitive,
    StringCheck,
)

Mode = Annotated[
    str,
    StringCheck(
        "`mode` must be `default` or `debug`",
        is_valid=lambda mode: mode.lower() in ("default", "debug"),
        hint="use `default` or `debug`",
    ),
]


_PUBSUB_FIELDS: Final = ("projectId", "topicName", "subscriptionName")


class DeploymentEnvVar(OpenModel):
    """An environment variable of the agent's container."""

    name: str
    """The variable's name."""
    value: str | None = None
    """Literal value."""
    value_from: dict[str, Any] | None = None
    """Where the value comes from."""


class Storage(OpenModel):
    """A PersistentVolumeClaim that the operator creates and mounts."""

    name: str
    """The claim's name."""
    storage_class_name: str | None = None
    """Storage class of the claim."""
    access_modes: list[str] | None = None
    """Access modes of the claim."""
    storage_size: str | None = None
    """Requested size, such as `5Gi`."""
    mount_path: str | None = None
    """Mount path in the agent's container."""
    sub_path: str | None = None
    """Directory within the volume to mount."""
    read_only: bool | None = None
    """Whether to mount the volume read-only."""


class Volume(OpenModel):
    """A volume of the pod."""

    name: str
    """The volume's name."""


class VolumeMount(OpenModel):
    """Where the agent's container mounts a volume."""

    name: str
    """The volume's name."""
    mount_path: str
    """Mount path in the agent's container."""


class Availability(OpenModel):
    """Replica settings."""

    replicas: Annotated[Integer, Field(ge=0)] | None = None
    """The number of pods."""


class Deployment(OpenModel):
    """Settings of the agent's Deployment."""

    env: Annotated[list[DeploymentEnvVar], ListMap("name"), Sensitive()] | None = None
    """Environment variables of the agent's container."""
    storages: list[Storage] | None = None
    """PersistentVolumeClaims to create and mount."""
    extra_volumes: list[Volume] | None = None
    """Additional pod volumes."""
    extra_volume_mounts: list[VolumeMount] | None = None
    """Additional volume mounts for the agent's container."""
    sidecar_volumes: list[Volume] | None = None
    """Volumes for sidecar containers."""
    pod_annotations: dict[str, str] | None = None
    """Annotations of the pod."""
    availability: Availability | None = None
    """Replica settings."""


class AgentLimits(OpenModel):
    """Retry and turn limits of a profile."""

    api_max_retries: Positive | None = None
    """Maximum retries of a model request."""
    max_turns: Positive | None = None
    """Maximum turns per run."""


class Tuning(OpenModel):
    """Per-profile limits and task concurrency."""

    default: AgentLimits | None = None
    """Limits of the default profile."""
    platform: AgentLimits | None = None
    """Limits of the profile `platform`."""
    cluster: AgentLimits | None = None
    """Limits of the cluster profiles."""
    max_in_progress: Positive | None = None
    """Maximum number of tasks in progress at once."""


class Hermes(OpenModel):
    """Settings for the Hermes agent framework."""

    agent_home: str | None = None
    """The agent's home directory."""


class Memory(OpenModel):
    """Settings for the agent's long-term memory."""

    provider: str | None = None
    """Name of the memory provider."""


class Experimental(OpenModel):
    """Experimental features, which may change without notice."""

    platform_front_door: bool | None = None
    """Whether to route all chats to the `platform` profile."""


class AgentHarness(OpenModel):
    """Cluster and framework settings of the agent."""

    cluster_name: str
    """The cluster's name."""
    location: str
    """The cluster's location."""
    project_id: str
    """The Google Cloud project."""
    hermes: Hermes | None = None
    """Settings for the Hermes agent framework."""
    tuning: Tuning | None = None
    """Per-profile limits and task concurrency."""
    memory: Memory | None = None
    """Settings for the agent's long-term memory."""
    experimental: Experimental | None = None
    """Experimental features, which may change without notice."""


class GoogleChatSpec(OpenModel):
    """The Google Chat integration."""

    enabled: bool | None = None
    """Whether to enable Google Chat."""
    project_id: str | None = None
    """Google Cloud project of the Pub/Sub topic."""
    topic_name: str | None = None
    """The Pub/Sub topic."""
    subscription_name: str | None = None
    """The Pub/Sub subscription."""
    allowed_users: Annotated[list[str], ListSet()] | None = None
    """Users who may message the agent."""
    home_channel: str | None = None
    """Channel that the agent posts reports to."""
    mode: Mode | None = None
    """Output mode: `default` or `debug`."""

    rules = (
        CrossFieldRule(
            "Google Chat needs `projectId`, `topicName` and `subscriptionName` when it is enabled",
            is_valid=lambda block: not block.get("enabled") or all(name in block for name in _PUBSUB_FIELDS),
            reads=("enabled", *_PUBSUB_FIELDS),
            hint="set all three fields, or remove `enabled`",
        ),
    )


class SecretKey(OpenModel):
    """A key of a Secret."""

    name: str | None = None
    """The Secret's name."""
    key: str
    """Key to select."""
    optional: bool | None = None
    """Whether the key may be missing."""


class SlackSpec(OpenModel):
    """The Slack integration."""

    enabled: bool | None = None
    """Whether to enable Slack."""
    bot_token_secret_ref: SecretKey | None = None
    """Secret key that contains the bot token."""
    app_token_secret_ref: SecretKey | None = None
    """Secret key that contains the app token."""
    allowed_users: list[str] | None = None
    """Users who may message the agent."""
    home_channel: str | None = None
    """Channel that the agent posts reports to."""
    home_channel_name: str | None = None
    """Display name of the home channel."""


class Integration(OpenModel):
    """Integrations with chat services and Git hosts."""

    google_chat: GoogleChatSpec | None = None
    """Settings of Google Chat."""
    slack: SlackSpec | None = None
    """Settings of Slack."""


class PlatformAgentSpec(OpenModel):
    """An agent managed by the kube-agents operator."""

    harness: AgentHarness
    """Cluster and framework settings of the agent."""
    integration: Integration | None = None
    """Integrations with chat services and Git hosts."""
    deployment: Deployment | None = None
    """Settings of the agent's Deployment."""


def convert_agent(document: Document, spec: Mapping[str, Any], model: PlatformAgentSpec) -> hub.PlatformAgent:
    """Convert a validated PlatformAgent to its version-independent type."""
    harness, deployment = model.harness, model.deployment or Deployment()
    hermes, memory = harness.hermes or Hermes(), harness.memory or Memory()
    tuning, experimental = harness.tuning or Tuning(), harness.experimental or Experimental()
    return hub.PlatformAgent(
        ref=document.ref,
        spec=spec,
        document=document,
        annotations=document.value["metadata"].get("annotations") or {},
        home=hermes.agent_home or hub.DEFAULT_HOME,
        tuning=_convert_limits(tuning),
        memory_provider=memory.provider or "",
        front_door=bool(experimental.platform_front_door),
        variables=tuple(entry.name for entry in deployment.env or () if entry.value_from is None),
        volumes=_list_volume_names(deployment),
        mounts=_list_mount_paths(deployment),
        pod_annotations=deployment.pod_annotations or {},
    )


def _convert_limits(tuning: Tuning) -> dict[str, hub.ProfileLimits]:
    profiles = {"default": tuning.default, "platform": tuning.platform, "cluster": tuning.cluster}
    return {
        profile: hub.ProfileLimits(limits.api_max_retries, limits.max_turns)
        for profile, limits in profiles.items()
        if limits is not None
    }


def _list_volume_names(deployment: Deployment) -> tuple[str, ...]:
    """List the user-defined volumes in the order that the operator adds them to the pod."""
    volumes = [*(deployment.sidecar_volumes or ()), *(deployment.extra_volumes or ())]
    claims = (f"{storage.name}-vol" for storage in deployment.storages or ())
    return (*claims, *(volume.name for volume in volumes))


def _list_mount_paths(deployment: Deployment) -> tuple[str, ...]:
    mounts = [*(deployment.storages or ()), *(deployment.extra_volume_mounts or ())]
    return tuple(mount.mount_path for mount in mounts if mount.mount_path)
