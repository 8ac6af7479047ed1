"""The pod of a PlatformAgent, as far as plugins share it.

PlatformAgent as far as plugins touch it, `kubeagents.x-k8s.io/v1alpha1`; any other field may stand.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Final

from pydantic import Field

from kagent_render.api import hub
from kagent_render.api.base import (
    CrossFieldRule,
    Integer,
    ListMap,
    ListSet,
    OpenModel,
    Positive,
    Sensitive,
    StringCheck,
)
from kagent_render.formats.document import Document

Mode = Annotated[
    str,
    StringCheck(
        "`mode` must be `default` or `debug`",
        is_valid=lambda mode: mode.lower() in ("default", "debug"),
        hint="write `default` or `debug`",
    ),
]


_PUBSUB_FIELDS: Final = ("projectId", "topicName", "subscriptionName")


class DeploymentEnvVar(OpenModel):
    """One environment variable of the agent's own."""

    name: str
    """The variable's name."""
    value: str | None = None
    """A literal."""
    value_from: dict[str, Any] | None = None
    """Where the value comes from."""


class Storage(OpenModel):
    """A claim that is made and mounted for the agent."""

    name: str
    """The claim's name."""
    storage_class_name: str | None = None
    """Its storage class."""
    access_modes: list[str] | None = None
    """How it is shared."""
    storage_size: str | None = None
    """Its size."""
    mount_path: str | None = None
    """Where it is mounted."""
    sub_path: str | None = None
    """Which folder of it."""
    read_only: bool | None = None
    """Whether it is mounted read-only."""


class Volume(OpenModel):
    """A volume of the pod."""

    name: str
    """The volume's name."""


class VolumeMount(OpenModel):
    """Where the agent's container mounts a volume."""

    name: str
    """The volume's name."""
    mount_path: str
    """Where it is mounted."""


class Availability(OpenModel):
    """How many pods there are, and where."""

    replicas: Annotated[Integer, Field(ge=0)] | None = None
    """The number of pods."""


class Deployment(OpenModel):
    """The agent's pod."""

    env: Annotated[list[DeploymentEnvVar], ListMap("name"), Sensitive()] | None = None
    """Variables of the agent's container."""
    storages: list[Storage] | None = None
    """Claims that are made and mounted."""
    extra_volumes: list[Volume] | None = None
    """More volumes of the pod."""
    extra_volume_mounts: list[VolumeMount] | None = None
    """Where they are mounted."""
    sidecar_volumes: list[Volume] | None = None
    """Volumes of sidecars."""
    pod_annotations: dict[str, str] | None = None
    """Annotations of the pod."""
    availability: Availability | None = None
    """How many pods there are."""


def _count_replicas(deployment: Deployment) -> int:
    """The number of pods: one unless the deployment says another."""
    availability = deployment.availability or Availability()
    return 1 if availability.replicas is None else availability.replicas


def _list_literal_env_names(deployment: Deployment) -> tuple[str, ...]:
    """The names of those variables that the deployment gives a literal value."""
    return tuple(entry.name for entry in deployment.env or () if entry.value_from is None)


def _list_volume_names(deployment: Deployment) -> tuple[str, ...]:
    """The volumes that the deployment adds to the operator's, in the pod's order."""
    volumes = [*(deployment.sidecar_volumes or ()), *(deployment.extra_volumes or ())]
    claims = (f"{storage.name}-vol" for storage in deployment.storages or ())
    return (*claims, *(volume.name for volume in volumes))


def _list_mount_paths(deployment: Deployment) -> tuple[str, ...]:
    """Where the deployment mounts volumes in the agent's container, in the container's order."""
    mounts = [*(deployment.storages or ()), *(deployment.extra_volume_mounts or ())]
    return tuple(mount.mount_path for mount in mounts if mount.mount_path)


class AgentLimits(OpenModel):
    """The limits of one persona's runs."""

    api_max_retries: Positive | None = None
    """How often a call of the model is tried again."""
    max_turns: Positive | None = None
    """The most turns of a run."""


class Tuning(OpenModel):
    """Limits by persona, and of the whole board."""

    default: AgentLimits | None = None
    """Limits of the default profile."""
    platform: AgentLimits | None = None
    """Limits of the profile `platform`."""
    cluster: AgentLimits | None = None
    """Limits of the cluster profiles."""
    max_in_progress: Positive | None = None
    """How many tasks of the board run at once."""


class Hermes(OpenModel):
    """The agent framework."""

    agent_home: str | None = None
    """The agent's home folder."""


class Memory(OpenModel):
    """The agent's memory."""

    provider: str | None = None
    """What keeps the memory."""


class Experimental(OpenModel):
    """Switches without a promise."""

    platform_front_door: bool | None = None
    """Whether the platform profile answers first."""


class AgentHarness(OpenModel):
    """Where the agent runs, and its framework."""

    cluster_name: str
    """The cluster's name."""
    location: str
    """The cluster's location."""
    project_id: str
    """The Google Cloud project."""
    hermes: Hermes | None = None
    """Settings of Hermes."""
    tuning: Tuning | None = None
    """Limits of runs."""
    memory: Memory | None = None
    """Settings of the memory."""
    experimental: Experimental | None = None
    """Switches without a promise."""


class GoogleChatSpec(OpenModel):
    """The Google Chat integration."""

    enabled: bool | None = None
    """Whether the agent is in Google Chat."""
    project_id: str | None = None
    """The project of the topic."""
    topic_name: str | None = None
    """The Pub/Sub topic."""
    subscription_name: str | None = None
    """The Pub/Sub subscription."""
    allowed_users: Annotated[list[str], ListSet()] | None = None
    """Who may talk to the agent."""
    home_channel: str | None = None
    """Where it reports."""
    mode: Mode | None = None
    """`default` or `debug`."""

    rules = (
        CrossFieldRule(
            "Google Chat needs `projectId`, `topicName` and `subscriptionName` where it is enabled",
            is_valid=lambda block: not block.get("enabled") or all(name in block for name in _PUBSUB_FIELDS),
            reads=("enabled", *_PUBSUB_FIELDS),
            hint="set the three fields, or remove `enabled`",
            cel="!has(self.enabled) || !self.enabled"
            " || (has(self.projectId) && has(self.topicName) && has(self.subscriptionName))",
        ),
    )


class SecretKey(OpenModel):
    """A key of a Secret."""

    name: str | None = None
    """The Secret's name."""
    key: str
    """The key."""
    optional: bool | None = None
    """Whether the key may be missing."""


class SlackSpec(OpenModel):
    """The Slack integration."""

    enabled: bool | None = None
    """Whether the agent is in Slack."""
    bot_token_secret_ref: SecretKey | None = None
    """The bot's token."""
    app_token_secret_ref: SecretKey | None = None
    """The app's token."""
    allowed_users: list[str] | None = None
    """Who may talk to the agent."""
    home_channel: str | None = None
    """Where it reports."""
    home_channel_name: str | None = None
    """That channel's name."""


class Integration(OpenModel):
    """The connections to chat platforms."""

    google_chat: GoogleChatSpec | None = None
    """Settings of Google Chat."""
    slack: SlackSpec | None = None
    """Settings of Slack."""


class PlatformAgentSpec(OpenModel):
    """An agent of the kube-agents operator."""

    harness: AgentHarness
    """Where the agent runs."""
    integration: Integration | None = None
    """Where it can be reached."""
    deployment: Deployment | None = None
    """Its pod."""


def hub_agent(document: Document, spec: Mapping[str, Any], model: PlatformAgentSpec) -> hub.PlatformAgent:
    """The PlatformAgent of a valid manifest."""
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
        max_in_progress=tuning.max_in_progress,
        memory_provider=memory.provider or "",
        front_door=bool(experimental.platform_front_door),
        google_chat=_convert_google_chat(model.integration),
        slack=_convert_slack(model.integration),
        replicas=_count_replicas(deployment),
        variables=_list_literal_env_names(deployment),
        volumes=_list_volume_names(deployment),
        mounts=_list_mount_paths(deployment),
        pod_annotations=deployment.pod_annotations or {},
    )


def _convert_limits(tuning: Tuning) -> dict[str, hub.ProfileLimits]:
    """The limits of those personas that the manifest speaks of."""
    personas = {"default": tuning.default, "platform": tuning.platform, "cluster": tuning.cluster}
    return {
        persona: hub.ProfileLimits(limits.api_max_retries, limits.max_turns)
        for persona, limits in personas.items()
        if limits is not None
    }


def _convert_google_chat(integration: Integration | None) -> hub.GoogleChat | None:
    if integration is None or integration.google_chat is None:
        return None
    chat = integration.google_chat
    return hub.GoogleChat(
        enabled=bool(chat.enabled),
        project=chat.project_id or "",
        subscription=chat.subscription_name or "",
        allowed_users=tuple(chat.allowed_users or ()),
        mode=chat.mode or "",
    )


def _convert_slack(integration: Integration | None) -> hub.Slack | None:
    if integration is None or integration.slack is None:
        return None
    slack = integration.slack
    return hub.Slack(bool(slack.enabled), tuple(slack.allowed_users or ()))
