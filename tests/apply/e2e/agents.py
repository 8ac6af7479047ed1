"""Git repositories that contain the example agents."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.apply.revisions.harness import HARNESS, NAMESPACE, Upstream, directory, edition

BOUNDARIES = {"coordinator": 2, "researcher": 1, "reviewer": 1}
"""The number of actors in an instance of each agent."""


def agent(name: str) -> dict[str, Any]:
    """Return the request fields that identify an agent."""
    return {"namespace": NAMESPACE, "harness": HARNESS, "agent_template": f"incident-{name}"}


def upstream(place: Path, number: int = 1) -> Upstream:
    """Create a repository with one version of the example."""
    created = Upstream.make(place)
    created.commit(edition(number))
    return created


def without(files: Mapping[str, bytes], name: str) -> dict[str, bytes]:
    """Return the rendered files with one agent removed."""
    left = {path: data for path, data in files.items() if not path.startswith(directory(name) + "/")}
    listing = f"rendered/{NAMESPACE}/kustomization.yaml"
    entry = f"- {HARNESS}/incident-{name}\n".encode()
    lines = [line for line in left[listing].splitlines(keepends=True) if not line.endswith(entry)]
    return {**left, listing: b"".join(lines)}
