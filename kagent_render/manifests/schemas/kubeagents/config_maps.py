"""Decide which keys of a ConfigMap a PlatformAgent or an AgentPlugin can see.

Both kinds refer to ConfigMaps as a Pod does. A lock copies only the visible keys, because the others may
belong to another program, as most keys of kube-agents' own `litellm-config` do.
"""

from typing import Any

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.fields import get_field, get_list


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
