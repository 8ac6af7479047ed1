"""Package a pair in a ConfigMap, for targets whose manifests are not Kubernetes objects.

The ConfigMap's name and labels depend only on the pair, so they are stable across revisions.
See docs/design/decisions/package-each-pair-in-one-configmap.md.
"""

from __future__ import annotations

import functools
import hashlib
import posixpath
from collections.abc import Mapping
from typing import Any, Final

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.json import canonical_json
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.values import value_class
from kagent_render.compiler.targets.base import flux_annotations

MAX_CONFIG_MAP_BYTES: Final = 1_048_576
"""The Kubernetes limit on the total size of a ConfigMap's values. Keys do not count."""

CONTENT_LABEL: Final = "render.kagent.dev/carries"
"""The label that selects all generated ConfigMaps. Its value is always `actortemplates`."""

PAIR_ANNOTATION: Final = "render.kagent.dev/pair"
"""The annotation that holds a ConfigMap's pair name, which is not a valid label value."""

# Client-side apply copies the object into an annotation, and annotations are limited to 256 KiB.
_ARGOCD_ANNOTATIONS: Final = {"argocd.argoproj.io/sync-options": "ServerSideApply=true"}
_MAX_PREFIX_LENGTH: Final = 50
_MAX_LABEL_LENGTH: Final = 63


@value_class
class PairConfigMap:
    """The ConfigMap that delivers a pair's lock and ActorTemplates to the cluster.

    `files` maps paths, relative to the pair's output directory, to their contents.
    """

    pair: PairRef
    files: Mapping[str, bytes]

    @property
    def name(self) -> str:
        """The ConfigMap's name, which is stable across revisions."""
        return config_map_name(self.pair)

    @property
    def generator(self) -> dict[str, Any]:
        """The `configMapGenerator` entry that produces this ConfigMap."""
        return {
            "name": self.name,
            "namespace": self.pair.namespace,
            "options": {"disableNameSuffixHash": True, **self._metadata},
            "files": sorted(self.files),
        }

    @property
    def document(self) -> dict[str, Any]:
        """The ConfigMap exactly as kustomize generates it."""
        metadata = {"name": self.name, "namespace": self.pair.namespace, **self._metadata}
        data = {posixpath.basename(path): content.decode() for path, content in sorted(self.files.items())}
        return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}

    @property
    def text(self) -> bytes:
        """The ConfigMap as canonical YAML."""
        return dump_yaml(self.document).encode()

    @property
    def _metadata(self) -> dict[str, dict[str, str]]:
        """The labels and annotations. One annotation stops Flux from expanding `${...}` in the files."""
        flux = flux_annotations(content.decode() for content in self.files.values())
        annotations = {**_ARGOCD_ANNOTATIONS, PAIR_ANNOTATION: str(self.pair), **flux}
        return {"labels": _labels(self.pair), "annotations": annotations}


@functools.lru_cache(maxsize=65_536)
def config_map_name(pair: PairRef) -> str:
    """Return `<template>-<harness>`, truncated to 50 characters, plus a hash of the pair's names.

    The hash distinguishes pairs with the same prefix, such as (`a-b`, `c`) and (`a`, `b-c`).
    """
    prefix = f"{pair.template}-{pair.harness}"[:_MAX_PREFIX_LENGTH].rstrip("-.")
    return f"{prefix}-{_pair_hash(pair)}"


def _pair_hash(pair: PairRef) -> str:
    names = {"namespace": pair.namespace, "harness": pair.harness, "template": pair.template}
    return hashlib.sha256(canonical_json(names)).hexdigest()[:12]


def _labels(pair: PairRef) -> dict[str, str]:
    """Return the labels of a pair's ConfigMap, omitting Harness or template names over 63 characters."""
    names = {"kagent.dev/agent-template": pair.template, "kagent.dev/harness": pair.harness}
    return {
        "app.kubernetes.io/managed-by": "kagent",
        **{label: name for label, name in names.items() if len(name) <= _MAX_LABEL_LENGTH},
        CONTENT_LABEL: "actortemplates",
    }
