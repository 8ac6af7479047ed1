"""Read container environments from rendered ActorTemplates and resolve their Secrets."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from kagent_render.common.formats.yaml_reader import read_yaml

Secrets = Mapping[tuple[str, str], str]
"""Maps (Secret name, key) to a value."""


UNKNOWN = "some-secret"
"""The value of any Secret that a test does not define."""


def actor_environments(root: Path, secrets: Secrets) -> dict[str, dict[str, str]]:
    """Return the environment of each rendered boundary, keyed by KAGENT_NAME."""
    found = {}
    for path in sorted(root.glob("rendered/*/*/*/actortemplates/*.yaml")):
        (container,) = read_yaml(path.read_bytes())[0].value["spec"]["containers"]
        env = {entry["name"]: _value(entry, secrets) for entry in container["env"]}
        found[env["KAGENT_NAME"]] = env
    return found


def _value(entry: Mapping[str, Any], secrets: Secrets) -> str:
    if "valueFrom" not in entry:
        return str(entry["value"])
    reference = entry["valueFrom"]["secretKeyRef"]
    return secrets.get((reference["name"], reference["key"]), UNKNOWN)
