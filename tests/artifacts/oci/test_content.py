from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import FileLayer, TarLayer
from kagent_render.artifacts.oci.errors import OciError
from kagent_render.artifacts.oci.manifest import (
    TITLE,
    UNPACK,
    Descriptor,
    check_layer,
    check_layers,
    to_layer,
)

DIGEST = f"sha256:{'a' * 64}"
OCI, DOCKER = "application/vnd.oci.image.layer.v1", "application/vnd.docker.image.rootfs.diff"


def layer(media_type: str, title: str | None = None, **members: Any) -> Descriptor:
    annotations = {TITLE: title} if title is not None else {}
    return Descriptor(DIGEST, 4, media_type, annotations | members.pop("annotations", {}), **members)


ROLES: dict[str, tuple[Descriptor, TarLayer | FileLayer | None]] = {
    "oci": (layer(f"{OCI}.tar"), TarLayer(b"data", Compression.NONE)),
    "oci-gzip": (layer(f"{OCI}.tar+gzip"), TarLayer(b"data", Compression.GZIP)),
    "oci-zstd": (layer(f"{OCI}.tar+zstd"), TarLayer(b"data", Compression.ZSTD)),
    "docker": (layer(f"{DOCKER}.tar"), TarLayer(b"data", Compression.NONE)),
    "docker-gzip": (layer(f"{DOCKER}.tar.gzip"), TarLayer(b"data", Compression.GZIP)),
    "docker-zstd": (layer(f"{DOCKER}.tar.zstd"), TarLayer(b"data", Compression.ZSTD)),
    "flux": (layer("application/vnd.cncf.flux.content.v1.tar+gzip"), TarLayer(b"data", Compression.GZIP)),
    "plain-tar": (layer("application/x-tar"), TarLayer(b"data", Compression.NONE)),
    "file": (layer("text/markdown", "SKILL.md"), FileLayer("SKILL.md", b"data")),
    "file-of-oras": (layer(f"{OCI}.tar", "SKILL.md"), FileLayer("SKILL.md", b"data")),
    "file-below": (layer("text/markdown", "a/SKILL.md"), FileLayer("a/SKILL.md", b"data")),
    "archive-as-file": (layer("application/gzip", "a.tgz"), FileLayer("a.tgz", b"data")),
    "oras-cli-directory": (
        layer("application/x", "skills", annotations={UNPACK: "true"}), TarLayer(b"data", Compression.GZIP)
    ),
    "directory-in-zstd": (
        layer(f"{OCI}.tar+zstd", "skills", annotations={UNPACK: "true"}), TarLayer(b"data", Compression.ZSTD)
    ),
    "not-to-unpack": (
        layer("application/x", "skills", annotations={UNPACK: "false"}), FileLayer("skills", b"data")
    ),
    "oras-python-directory": (layer(f"{OCI}.tar+gzip", "skills"), TarLayer(b"data", Compression.GZIP)),
    "empty": (layer("application/vnd.oci.empty.v1+json"), None),
}  # fmt: skip


@pytest.mark.parametrize(("descriptor", "expected"), ROLES.values(), ids=ROLES.keys())
def test_classifies_layer(descriptor: Descriptor, expected: object) -> None:
    check_layer(descriptor)
    assert to_layer(descriptor, b"data") == expected


@pytest.mark.parametrize(
    ("descriptor", "text"),
    [
        (
            layer("application/vnd.cncf.helm"),
            "of the media type `application/vnd.cncf.helm` is not a tar",
        ),
        (layer("application/x-guitar"), "is not a tar"),
        (layer(f"{OCI}.tar+xz"), r"`application/vnd.oci.image.layer.v1.tar\+xz` is not a tar"),
        (layer(f"{OCI}.tar+encrypted"), "is not a tar"),
        (layer("application/json"), "is not a tar"),
        (layer(f"{DOCKER}.tar.gzip", urls=True), "hosted outside the registry"),
        (layer("text/markdown", "SKILL.md", urls=True), "hosted outside the registry"),
    ],
)
def test_rejects_unsupported_layer(descriptor: Descriptor, text: str) -> None:
    with pytest.raises(OciError, match=text):
        check_layer(descriptor)


def test_rejects_different_files_with_same_title() -> None:
    """Tools pull files in no fixed order, so the result would be ambiguous."""
    one, other = layer("text/markdown", "SKILL.md"), layer("text/markdown", "SKILL.md")
    check_layers([one, one, layer("text/markdown", "other.md")])
    with pytest.raises(OciError, match="two of its layers have the title"):
        check_layers([one, replace(other, digest=f"sha256:{'9' * 64}")])
