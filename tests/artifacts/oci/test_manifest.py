"""Test manifest parsing, platform selection and layer classification."""

from __future__ import annotations

import json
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
    ImageIndex,
    ImageManifest,
    check_layer,
    check_layers,
    parse_document,
    parse_platform,
    select_manifest,
    to_layer,
)
from kagent_render.diagnostics.reasons import Reason
from tests.artifacts.oci.documents import DOCKER_LIST, DOCKER_MANIFEST, INDEX, MANIFEST, TAR

DIGEST = f"sha256:{'a' * 64}"
OCI, DOCKER = "application/vnd.oci.image.layer.v1", "application/vnd.docker.image.rootfs.diff"
LAYER: dict[str, Any] = {"mediaType": TAR, "digest": DIGEST, "size": 3}
IMAGE: dict[str, Any] = {"schemaVersion": 2, "mediaType": MANIFEST, "config": LAYER, "layers": [LAYER]}
LIST: dict[str, Any] = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [LAYER]}


def without(members: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in members.items() if name not in names}


@pytest.mark.parametrize(
    ("members", "expected_type", "content_type", "kind"),
    [
        (IMAGE, None, MANIFEST, ImageManifest),
        (IMAGE, MANIFEST, None, ImageManifest),
        (IMAGE, None, "application/json", ImageManifest),
        (IMAGE, None, f"{MANIFEST}; charset=utf-8", ImageManifest),
        (without(IMAGE, "mediaType"), MANIFEST, MANIFEST, ImageManifest),
        (without(IMAGE, "mediaType"), None, None, ImageManifest),
        (IMAGE | {"mediaType": DOCKER_MANIFEST}, None, DOCKER_MANIFEST, ImageManifest),
        (LIST, None, INDEX, ImageIndex),
        (LIST | {"mediaType": DOCKER_LIST}, DOCKER_LIST, None, ImageIndex),
        (without(LIST, "mediaType"), INDEX, INDEX, ImageIndex),
        (LIST | {"subject": LAYER, "artifactType": "a/b"}, None, INDEX, ImageIndex),
    ],
)
def test_detects_document_type(
    members: dict[str, Any], expected_type: str | None, content_type: str | None, kind: type
) -> None:
    assert isinstance(parse_document(json.dumps(members).encode(), expected_type, content_type), kind)


UNUSABLE: dict[str, tuple[object, str]] = {
    "schema-1": ({"schemaVersion": 1, "fsLayers": []}, "uses Docker schema 1"),
    "no-schema": (without(IMAGE, "schemaVersion"), "has no `schemaVersion` 2"),
    "schema-as-text": (IMAGE | {"schemaVersion": "2"}, "has no `schemaVersion` 2"),
    "schema-as-boolean": (IMAGE | {"schemaVersion": True}, "schema"),
    "artifact-manifest": (
        IMAGE | {"mediaType": "application/vnd.oci.artifact.manifest.v1+json"}, "media type `application/"
    ),
    "type-is-no-text": (IMAGE | {"mediaType": [1]}, r"media type `\[1\]`"),
    "index-as-image": (LIST | {"mediaType": MANIFEST}, "but is an index"),
    "image-as-index": (IMAGE | {"mediaType": INDEX}, "but is an image manifest"),
    "both": (IMAGE | LIST, "must have either"),
    "none": ({"schemaVersion": 2}, "must have either"),
    "no-config": (without(IMAGE, "config"), "`config` is not a descriptor"),
    "no-layers": (without(IMAGE, "layers"), "`layers` is not a list"),
    "layers-no-list": (IMAGE | {"layers": {}}, "`layers` is not a list"),
    "layer-no-object": (IMAGE | {"layers": [1]}, r"`layers\[0\]` is not a descriptor"),
    "too-many": (IMAGE | {"layers": [LAYER] * 1001}, "more than 1,000 `layers`"),
    "manifests-no-list": (LIST | {"manifests": None}, "`manifests` is not a list"),
    "md5": (IMAGE | {"layers": [LAYER | {"digest": "md5:" + "a" * 32}]}, "neither a sha256 nor a sha512"),
    "short-digest": (IMAGE | {"layers": [LAYER | {"digest": "sha256:aa"}]}, "neither a sha256 nor a sha512"),
    "digest-with-path": (
        IMAGE | {"layers": [LAYER | {"digest": f"{DIGEST}/../x"}]}, "neither a sha256 nor a sha512"
    ),
    "no-size": (IMAGE | {"layers": [without(LAYER, "size")]}, "not a number of bytes"),
    "size-as-boolean": (IMAGE | {"layers": [LAYER | {"size": True}]}, "not a number of bytes"),
    "negative": (IMAGE | {"layers": [LAYER | {"size": -1}]}, "not a number of bytes"),
    "fraction": (IMAGE | {"layers": [LAYER | {"size": 1.5}]}, "not a number of bytes"),
    "enormous": (IMAGE | {"layers": [LAYER | {"size": 1 << 60}]}, "not a number of bytes"),
    "no-type": (IMAGE | {"layers": [without(LAYER, "mediaType")]}, "not a media type"),
    "type-with-newline": (IMAGE | {"layers": [LAYER | {"mediaType": "a/b\n"}]}, "not a media type"),
    "annotations": (IMAGE | {"layers": [LAYER | {"annotations": {"a": 1}}]}, "not a mapping of strings"),
    "annotations-list": (IMAGE | {"layers": [LAYER | {"annotations": ["a"]}]}, "not a mapping of strings"),
    "platform": (LIST | {"manifests": [LAYER | {"platform": "linux"}]}, "platform` is not an object"),
    "platform-half": (LIST | {"manifests": [LAYER | {"platform": {"os": "linux"}}]}, "must have `os` and"),
    "not-an-object": ([IMAGE], "is not a JSON object"),
}  # fmt: skip


@pytest.mark.parametrize(("members", "text"), UNUSABLE.values(), ids=UNUSABLE.keys())
def test_rejects_malformed_document(members: object, text: str) -> None:
    with pytest.raises(OciError, match=text) as raised:
        parse_document(json.dumps(members).encode(), None, None)
    assert raised.value.reason is Reason.ARTIFACT_UNSAFE


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (b"", "is not JSON"),
        (b"{", "is not JSON"),
        (b"\xff\xfe{}", "is not JSON"),
        (b"\xef\xbb\xbf{}", "is not JSON"),
        (b'{"schemaVersion": NaN}', "is not JSON"),
        (b'{"schemaVersion": ' + b"9" * 5000 + b"}", "is not JSON"),
        (b'{"a": "\\ud800"}', "is not JSON"),
        (b'{"layers": [], "layers": [1]}', "duplicate key"),
        (b'{"a": ' * 101 + b"1" + b"}" * 101, "more than 100 levels deep"),
        (b"[" * (4 << 20), "is not JSON"),
        (b'{"a": ' + b"[" * 150 + b"]" * 150 + b"}", "more than 100 levels deep"),
    ],
    ids=["none", "open", "utf-16", "bom", "nan", "digits", "surrogate", "twice", "objects", "bomb", "lists"],
)
def test_rejects_ambiguous_or_hostile_json(data: bytes, text: str) -> None:
    with pytest.raises(OciError, match=text):
        parse_document(data, None, None)


@pytest.mark.parametrize(
    ("members", "expected_type", "text"),
    [
        (IMAGE, INDEX, "declares `.*index.*`, but the document is `.*manifest"),
        (IMAGE, DOCKER_MANIFEST, "declares `.*docker.*`, but the document is `.*oci"),
        (without(IMAGE, "mediaType"), INDEX, "the document is an image manifest"),
        (without(LIST, "mediaType"), MANIFEST, "the document is an index"),
        (IMAGE, TAR, "declares `.*tar`, but the document is"),
    ],
)
def test_rejects_conflicting_media_type(members: dict[str, Any], expected_type: str, text: str) -> None:
    data = json.dumps(members).encode()
    with pytest.raises(OciError, match=text) as raised:
        parse_document(data, expected_type, None)
    assert raised.value.reason is Reason.ARTIFACT_UNSAFE
    if expected_type != TAR:
        with pytest.raises(OciError, match="the registry declares") as header_error:
            parse_document(data, None, expected_type)
        assert header_error.value.reason is Reason.ARTIFACT_FETCH_FAILED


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
