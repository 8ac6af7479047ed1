"""The file names and path rules of a project, which both kagent-render and kagent-apply rely on."""

from __future__ import annotations

import re
from typing import Final

from kagent_render.common.diagnostics.model import PairRef

KUSTOMIZATION: Final = "kustomization.yaml"
LOCK: Final = "revision.lock.yaml"
AGENT_PLUGINS: Final = "_agentplugins"
"""The output subdirectory for a namespace's PlatformAgents. Its `_` avoids a clash with Harness names."""

NAMESPACE_PATTERN: Final = re.compile(r"[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?")
NAME_PATTERN: Final = re.compile(r"[a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?")

BRANCH_CONFIG: Final = ".kagent/rendered-from/config.yaml"
"""The path of the copy of `kagent-render.yaml` on a Git branch that holds only rendered output.

The copy has a different name, because any directory with a `kagent-render.yaml` counts as a project.
"""

CONFIG_API_VERSION: Final = "render.kagent.dev/v1alpha1"
CONFIG_KIND: Final = "RenderConfig"


def has_valid_path(pair: PairRef) -> bool:
    """Return whether `namespace/harness/template` is usable as an agent's output directory.

    Each part must look like a Kubernetes name. The Harness must not be named `kustomization.yaml`, because
    the namespace's directory has a file with that name.
    """
    return (
        NAMESPACE_PATTERN.fullmatch(pair.namespace) is not None
        and NAME_PATTERN.fullmatch(pair.harness) is not None
        and NAME_PATTERN.fullmatch(pair.template) is not None
        and pair.harness != KUSTOMIZATION
    )


MANIFEST_SUFFIXES: Final = (".yaml", ".yml", ".json")

TEST_DIRECTORY: Final = ".kagent/tests"
"""Where a project keeps the test cases of its agents."""


def object_name(pair: PairRef) -> str:
    """Return the name of the PreparedRevision, the Kubernetes object that holds an agent's lock."""
    return f"{pair.template}-{pair.harness}"


BRANCH_SKILLS: Final = ".kagent/skills"
"""Where a project on an output branch has copies of its in-tree skills, under their repository paths."""
