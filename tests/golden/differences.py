"""The fields that may differ between targets. All other output must be byte-identical."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

CONTAINER = "containers[0]"


@dataclass(frozen=True)
class Row:
    """The path of one field in each target, or an empty string if the target lacks it.

    `moved` means that only the path differs.
    """

    what: str
    old: str
    new: str
    moved: bool = False


MANIFEST = (
    Row("version", "apiVersion", ""),
    Row("kind", "kind", ""),
    Row("namespace", "metadata.namespace", "metadata.atespace", moved=True),
    Row("name", "metadata.name", "metadata.name"),
    Row("labels", "metadata.labels", ""),
    Row("annotations", "metadata.annotations", ""),
    Row("pause image", "spec.pauseImage", ""),
    Row("worker pool", "spec.workerSelector", "workerSelector"),
    Row("sandbox", "spec.sandboxClass", ""),
    Row("resource limits", "", "resources.limits"),
    Row("container", f"spec.{CONTAINER}.name", f"{CONTAINER}.name", moved=True),
    Row("image", f"spec.{CONTAINER}.image", f"{CONTAINER}.image", moved=True),
    Row("command", f"spec.{CONTAINER}.command", f"{CONTAINER}.command", moved=True),
    Row("readiness", f"spec.{CONTAINER}.readyz", f"{CONTAINER}.wakeupProbe"),
    Row("mounts", f"spec.{CONTAINER}.volumeMounts", f"{CONTAINER}.volumeMounts"),
    Row("volumes", "spec.volumes", "volumes"),
    Row("snapshot location", "spec.snapshotsConfig.location", "snapshotConfig.storageLocation", moved=True),
    Row("content of snapshots", "spec.snapshotsConfig.onCommit", "snapshotConfig.preferredFidelity"),
    Row("golden snapshot", "", "snapshotConfig.goldenSnapshotConfig"),
    Row("content while paused", "spec.snapshotsConfig.onPause", ""),
)
"""The fields of an ActorTemplate besides its environment."""


def value_at(value: Any, path: str) -> Any:
    """Return the value at a dotted path, or None."""
    for step in path.replace("[0]", ".0").split("."):
        value = value[int(step)] if step == "0" else (value or {}).get(step)
    return value


def leaves(value: Any, path: str = "") -> Iterator[str]:
    """Yield the path of every leaf. Lists other than `containers` count as leaves."""
    if isinstance(value, Mapping) and value:
        for name, inner in value.items():
            yield from leaves(inner, f"{path}.{name}" if path else name)
    elif isinstance(value, list) and value and path.endswith("containers"):
        for index, inner in enumerate(value):
            yield from leaves(inner, f"{path}[{index}]")
    else:
        yield path


def is_below(path: str, field: str) -> bool:
    """Return whether `path` is `field` or is nested in it."""
    return path == field or path.startswith((f"{field}.", f"{field}["))


def environment(container: Mapping[str, Any]) -> dict[str, Any]:
    """Map each variable name to its literal value or Secret reference."""
    return {
        entry["name"]: entry["valueFrom"] if "valueFrom" in entry else entry.get("value", "")
        for entry in container["env"]
    }


def shorten_service_names(text: str) -> str:
    """Remove the suffix that `ateapi/v1` adds to the names of Services."""
    return text.replace(".svc.cluster.local", "")


def strip_target_fields(lock: Any) -> Any:
    """Return a copy of a lock without the fields that depend on the target."""
    spec = json.loads(shorten_service_names(json.dumps(lock["spec"])))
    del spec["target"], spec["revision"]
    spec["settings"].pop("substrate.pauseImage", None)
    # Only one of the targets has a gateway that adds headers.
    spec["sandboxes"] = {path: sorted(sandbox["reaches"]) for path, sandbox in spec["sandboxes"].items()}
    for digests in spec["digests"].values():
        digests.pop("actorTemplate", None)
    return {**lock, "spec": spec}
