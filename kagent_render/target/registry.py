"""Which module is the generation of a target, or of a manifest; each is loaded when it is asked for."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kagent_render.target.base import Target


_ATE_V1ALPHA1: Final = "ate.dev/v1alpha1"
_ATEAPI_V0_4: Final = "ateapi/v0.4"
_ALPHA: Final = "ateapi/v0.4.0-alpha1"
# Texts of several lines stand deeper than this field of `snapshotConfig`, which v0.4.0 has no more.
_WHILE_PAUSED: Final = re.compile(rb"^  onPause: ", re.MULTILINE)


def get_target(target: str) -> Target:
    """The generation of a target; a root whose target is refused is looked at as one of the first."""
    if target == _ATEAPI_V0_4:
        from kagent_render.target import ateapi_v0_4

        return ateapi_v0_4
    if target == _ALPHA:
        from kagent_render.target import ateapi_v0_4_alpha1

        return ateapi_v0_4_alpha1
    from kagent_render.target import ate_v1alpha1

    return ate_v1alpha1


def detect_target(manifest: bytes) -> str:
    """The target that a manifest was written for, by its bytes as this program writes them."""
    if is_kubernetes_object(manifest):
        return _ATE_V1ALPHA1
    return _ALPHA if _WHILE_PAUSED.search(manifest) else _ATEAPI_V0_4


def newest_target(manifests: Iterable[bytes]) -> str:
    """The target of manifests as they are; of several, the newest, and without any the first there was."""
    found = {detect_target(manifest) for manifest in manifests}
    return next((target for target in (_ATEAPI_V0_4, _ALPHA) if target in found), _ATE_V1ALPHA1)


def is_kubernetes_object(content: bytes) -> bool:
    """Whether a manifest as this program writes it is a Kubernetes object; others begin without a version."""
    return content.startswith(b"apiVersion: ")


def target_for_manifest(value: Mapping[str, Any]) -> Target:
    """The generation that would have written a manifest: only custom resources name their version."""
    if "apiVersion" in value:
        return get_target(_ATE_V1ALPHA1)
    snapshots = value.get("snapshotConfig")
    return get_target(_ALPHA if isinstance(snapshots, dict) and "onPause" in snapshots else _ATEAPI_V0_4)
