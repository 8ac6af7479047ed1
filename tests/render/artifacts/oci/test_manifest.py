"""Test manifest parsing, platform selection and layer classification."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import FileLayer, TarLayer
from kagent_render.artifacts.oci.manifest import (
    TITLE,
    UNPACK,
    Descriptor,
    ImageIndex,
    ImageManifest,
    check_layer,
    check_layers,
    parse_document,
    parse_platform,
    select_manifest,
    to_layer,
)
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.oci_errors import OciError
from tests.render.artifacts.oci.documents import DOCKER_LIST, DOCKER_MANIFEST, INDEX, MANIFEST, TAR

DIGEST = f"sha256:{'a' * 64}"
OCI, DOCKER = "application/vnd.oci.image.layer.v1", "application/vnd.docker.image.rootfs.diff"
LAYER: dict[str, Any] = {"mediaType": TAR, "digest": DIGEST, "size": 3}
IMAGE: dict[str, Any] = {"schemaVersion": 2, "mediaType": MANIFEST, "config": LAYER, "layers": [LAYER]}
LIST: dict[str, Any] = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [LAYER]}


def without(members: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in members.items() if name not in names}


@pytest.mark.parametrize(
    ("members", "kind"),
    [
        (IMAGE, ImageManifest),
        (without(IMAGE, "mediaType"), ImageManifest),
        (IMAGE | {"mediaType": DOCKER_MANIFEST}, ImageManifest),
        (LIST | {"mediaType": DOCKER_LIST}, ImageIndex),
        (without(LIST, "mediaType"), ImageIndex),
        (LIST | {"subject": LAYER, "artifactType": "a/b"}, ImageIndex),
    ],
)
def test_detects_document_type(members: dict[str, Any], kind: type) -> None:
    assert isinstance(parse_document(json.dumps(members).encode()), kind)


UNUSABLE: dict[str, tuple[object, str]] = {
    "schema-1": ({"schemaVersion": 1, "fsLayers": []}, "`schemaVersion`"),
    "not-an-object": ([IMAGE], "`schemaVersion`"),
    "index-as-image": (LIST | {"mediaType": MANIFEST}, "neither"),
    "image-as-index": (IMAGE | {"mediaType": INDEX}, "neither"),
    "both": (without(IMAGE | LIST, "mediaType"), "neither"),
    "no-config": (without(IMAGE, "config"), "neither"),
    "too-many": (IMAGE | {"layers": [LAYER] * 1001}, "`layers`"),
    "md5": (IMAGE | {"layers": [LAYER | {"digest": "md5:" + "a" * 32}]}, "`layers.0.digest`"),
    "digest-with-path": (IMAGE | {"layers": [LAYER | {"digest": f"{DIGEST}/../x"}]}, "`layers.0.digest`"),
    "no-size": (IMAGE | {"layers": [without(LAYER, "size")]}, "`layers.0.size`"),
    "negative": (IMAGE | {"layers": [LAYER | {"size": -1}]}, "`layers.0.size`"),
    "duplicate-key": (b'{"layers": [], "layers": [1]}', "duplicate key"),
    "deep": (b"[" * (4 << 20), "is not JSON"),
}


@pytest.mark.parametrize(("members", "text"), UNUSABLE.values(), ids=UNUSABLE.keys())
def test_rejects_malformed_document(members: object, text: str) -> None:
    with pytest.raises(OciError, match=text) as raised:
        parse_document(members if isinstance(members, bytes) else json.dumps(members).encode())
    assert raised.value.reason is Reason.ARTIFACT_UNSAFE


def index(*platforms: str | None) -> list[Descriptor]:
    return [
        Descriptor(str(number), platform=parse_platform(text) if text else None)
        for number, text in enumerate(platforms)
    ]


@pytest.mark.parametrize(
    ("wanted", "platforms", "chosen"),
    [
        ("linux/amd64", ["linux/arm64", "linux/amd64"], 1),
        ("linux/amd64", ["windows/amd64", "linux/amd64", "linux/amd64"], 1),
        ("linux/amd64", ["linux/amd64/v2", "linux/amd64"], 1),
        ("linux/amd64/v2", ["linux/amd64", "linux/amd64/v2"], 1),
        ("linux/amd64", ["linux/amd64/v2", "linux/amd64/v1"], 1),
        ("linux/arm64", ["linux/arm64/v8"], 0),
        ("linux/arm64/v8", ["linux/arm64"], 0),
        ("linux/arm", ["linux/arm/v6", "linux/arm/v7"], 1),
        ("linux/amd64", ["unknown/unknown", "linux/amd64"], 1),
        ("linux/amd64", [None, "linux/amd64"], 1),
        ("linux/amd64", [None, "linux/arm64"], 0),
        ("linux/amd64", ["unknown/unknown", None], 1),
    ],
)
def test_selects_first_matching_platform(wanted: str, platforms: list[str | None], chosen: int) -> None:
    assert select_manifest(index(*platforms), parse_platform(wanted)).digest == str(chosen)


@pytest.mark.parametrize(
    ("platforms", "text"),
    [
        (["linux/arm64", "linux/arm/v7", "linux/arm64"], "are `linux/arm64`, `linux/arm/v7`$"),
        (["linux/amd64/v2"], "are `linux/amd64/v2`$"),
        ([None, None], "are `none`$"),
        (["unknown/unknown"], "the index is empty$"),
        ([], "the index is empty$"),
        ([f"linux/a{number}" for number in range(12)], "`linux/a7` and 4 more$"),
    ],
)
def test_missing_platform_error_lists_available_ones(platforms: list[str], text: str) -> None:
    with pytest.raises(OciError, match=text) as error:
        select_manifest(index(*platforms), parse_platform("linux/amd64"))
    assert error.value.reason is Reason.ARTIFACT_NOT_FOUND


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
