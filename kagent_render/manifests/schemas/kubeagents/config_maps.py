"""Decide which keys of a ConfigMap concern a PlatformAgent or an AgentPlugin.

Both kinds refer to ConfigMaps as a Pod does. A lock copies only the visible keys, because the others may
belong to another program, as most keys of kube-agents' own `litellm-config` do.

One key of that ConfigMap counts although no manifest refers to it. The agent sends every conversation to the
LiteLLM gateway in its namespace, whose `config.yaml` chooses the model and its host. The operator finds the
agent's model in the same way:
https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/inference_status.go#L33-L38
"""

from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.fields import get_field, get_list

MODEL_CONFIG_MAP: Final = "litellm-config"
MODEL_KEY: Final = "config.yaml"


def is_model_config_map(name: str) -> bool:
    """Return whether a ConfigMap has the gateway's name, to which kustomize may have added a hash."""
    return name == MODEL_CONFIG_MAP or name.startswith(f"{MODEL_CONFIG_MAP}-")


def list_visible_keys(manifest: Any, selector: FieldPath) -> frozenset[str] | None:
    """Return the keys that a reference to a ConfigMap reads, or None if it reads all of them.

    Args:
        manifest: The whole object, which need not be valid.
        selector: The path of the mapping that has the ConfigMap's `name`.
    """
    match selector[-1]:
        case "configMapKeyRef":  # A variable.
            keys = [get_field(manifest, *selector, "key")]
        case "configMap":  # A volume, or one source of a projected volume.
            keys = [get_field(item, "key") for item in get_list(manifest, *selector, "items")]
        case _:  # `envFrom` reads every key, whatever else is written beside the name.
            return None
    # A volume with an empty list mounts every key. If the reference is malformed, we hide nothing.
    if not keys or not all(key and isinstance(key, str) for key in keys):
        return None
    return frozenset(keys)
