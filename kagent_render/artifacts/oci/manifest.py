"""The media types of the OCI image specification and of Docker's schema 2, and what they stand for.

Platforms: what an image runs on, as RenderConfig and descriptors write it.

Descriptors: how OCI documents refer to content, by digest, size and media type.

Names under which a registry has content, and which vouch for none.

The documents that descriptors lead to: one image, or an index of images.

Which manifest of an index is the one for a platform.

What the layers of an image or artifact stand for: archives to unpack, or files.
"""

from __future__ import annotations

import hashlib
import re
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Any, ClassVar, Final

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import FileLayer, TarLayer
from kagent_render.artifacts.oci.errors import NoMatchingPlatformError, OciError, fetch_error, unsafe_error
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import InvalidJsonError, read_json
from kagent_render.net import sanitize_text

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


EMPTY: Final = "application/vnd.oci.empty.v1+json"
"""What stands where an artifact has no configuration or no content."""

IMAGE_LAYER: Final = "application/vnd.oci.image.layer.v1.tar+gzip"

_TAR: Final = re.compile(r"(?:.*[./+_-])?tar(?:[.+](gzip|gz|zstd))?")
_COMPRESSIONS: Final = {
    None: Compression.NONE,
    "gzip": Compression.GZIP,
    "gz": Compression.GZIP,
    "zstd": Compression.ZSTD,
}

# What containerd takes an architecture without a variant for.
_DEFAULT_VARIANTS: Final = {"amd64": "v1", "arm64": "v8", "arm": "v7"}

_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_MEDIA_TYPE: Final = re.compile(r"[A-Za-z0-9][\w!#$&^.+-]{0,126}/[A-Za-z0-9][\w!#$&^.+-]{0,126}", re.ASCII)
_MAX_SIZE: Final = 1 << 53

_MAX_DESCRIPTORS: Final = 1000
_NOT_SUPPORTED: Final = "only OCI image manifests and indexes and Docker's schema 2 are read"

_MAX_LISTED_PLATFORMS: Final = 8

TITLE: Final = "org.opencontainers.image.title"
UNPACK: Final = "io.deis.oras.content.unpack"


class DocumentKind(Enum):
    """What a document of a registry is: one image, or a choice of images by platform."""

    MANIFEST = "an image manifest"
    INDEX = "an index"


MANIFEST_TYPES: Final = {
    "application/vnd.oci.image.manifest.v1+json": DocumentKind.MANIFEST,
    "application/vnd.oci.image.index.v1+json": DocumentKind.INDEX,
    "application/vnd.docker.distribution.manifest.v2+json": DocumentKind.MANIFEST,
    "application/vnd.docker.distribution.manifest.list.v2+json": DocumentKind.INDEX,
}
"""The documents that are read; all others, Docker's schema 1 among them, are refused."""


def tar_compression(media_type: str) -> Compression | None:
    """How a tar layer of this media type is compressed; None where it is no tar layer."""
    found = _TAR.fullmatch(media_type)
    return _COMPRESSIONS[found[1]] if found else None


@dataclass(frozen=True, slots=True)
class Platform:
    """An operating system and an architecture; `variant` is empty where there is only one."""

    os: str
    architecture: str
    variant: str = ""

    def __str__(self) -> str:
        return "/".join(part for part in (self.os, self.architecture, self.variant) if part)

    @property
    def normalized(self) -> Platform:
        """The same with the variant written out, so that two spellings of one platform are equal."""
        return Platform(
            self.os, self.architecture, self.variant or _DEFAULT_VARIANTS.get(self.architecture, "")
        )


UNKNOWN_PLATFORM: Final = Platform("unknown", "unknown")
"""What builders give for attestations, which lie beside the images of an index."""


def parse_platform(text: str) -> Platform:
    """The platform that RenderConfig writes as `os/architecture[/variant]`."""
    return Platform(*text.split("/"))


def read_platform(value: object, place: str) -> Platform | None:
    """The platform of a descriptor, None where it has none; raises OciFault."""
    if value is None:
        return None
    if not isinstance(value, dict):
        raise unsafe_error(f"its `{place}.platform` is not an object")
    parts = value.get("os"), value.get("architecture"), value.get("variant", "")
    if not all(isinstance(part, str) for part in parts):
        raise unsafe_error(f"its `{place}.platform` has no `os` and `architecture`, or they are not texts")
    return Platform(*map(str, parts))


@dataclass(frozen=True, slots=True)
class Descriptor:
    """Content by digest; `size` and `media_type` are None for the root, which a reference pins alone.

    `urls`: the content is meant to be had from elsewhere.
    """

    digest: str
    size: int | None = None
    media_type: str | None = None
    annotations: Mapping[str, str] = field(default_factory=dict)
    platform: Platform | None = None
    urls: bool = False

    kind: ClassVar[str] = "digest"

    @property
    def name(self) -> str:
        """How a registry is asked for it."""
        return self.digest

    @property
    def label(self) -> str:
        """What a registry is asked for, in a sentence."""
        return f"`{self.digest}`"

    @property
    def noun(self) -> str:
        """The content in a sentence."""
        return f"`{self.digest}`" if self.size is None else f"`{self.digest}` of {self.size:,} bytes"

    def verify(self, data: bytes, host: str) -> None:
        """Raise OciFault where `data`, which came from `host`, is not the content."""
        algorithm = self.digest.partition(":")[0]
        digest = f"{algorithm}:{hashlib.new(algorithm, data).hexdigest()}"
        if digest != self.digest or self.size not in {None, len(data)}:
            raise self.mismatch_error(f"`{digest}` of {len(data):,} bytes", host)

    def mismatch_error(self, got: str, host: str) -> OciError:
        """The fault of content that is something else."""
        return OciError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"expected {self.noun}, got {got} from `{host}`",
            f"either what `{host}` serves was tampered with: tell who runs it; or the pin is wrong: "
            "compare it with the digest that the publisher states",
        )


def read_descriptor(value: object, place: str) -> Descriptor:
    """The descriptor at `place` of a document; raises OciFault."""
    if not isinstance(value, dict):
        raise unsafe_error(f"its `{place}` is not a descriptor")
    return Descriptor(
        _digest(value, place),
        _size(value, place),
        _media_type(value, place),
        _annotations(value, place),
        read_platform(value.get("platform"), place),
        bool(value.get("urls")),
    )


def _digest(value: Mapping[str, Any], place: str) -> str:
    digest = value.get("digest")
    if not isinstance(digest, str) or not _DIGEST.fullmatch(digest):
        raise unsafe_error(f"its `{place}.digest` is neither a sha256 nor a sha512 digest")
    return digest


def _size(value: Mapping[str, Any], place: str) -> int:
    size = value.get("size")
    if type(size) is not int or not 0 <= size < _MAX_SIZE:
        raise unsafe_error(f"its `{place}.size` is not a number of bytes")
    return size


def _media_type(value: Mapping[str, Any], place: str) -> str:
    media_type = value.get("mediaType")
    if not isinstance(media_type, str) or not _MEDIA_TYPE.fullmatch(media_type):
        raise unsafe_error(f"its `{place}.mediaType` is not a media type")
    return media_type


def _annotations(value: Mapping[str, Any], place: str) -> Mapping[str, str]:
    annotations = value.get("annotations")
    if annotations is None:
        return {}
    if not isinstance(annotations, dict) or not all(isinstance(text, str) for text in annotations.values()):
        raise unsafe_error(f"its `{sanitize_text(place)}.annotations` are not an object of texts")
    return annotations


@dataclass(frozen=True, slots=True)
class Tag:
    """A manifest or index by a name that may come to mean another one."""

    name: str
    kind: ClassVar[str] = "tag"
    size: ClassVar[None] = None

    @property
    def label(self) -> str:
        """What a registry is asked for, in a sentence."""
        return f"the tag `{self.name}`"

    def verify(self, data: bytes, host: str) -> None:
        """Take any content: a tag does not vouch for one."""


@dataclass(frozen=True, slots=True)
class ImageManifest:
    """One image or artifact: a configuration, and layers in the order in which they are applied."""

    config: Descriptor
    layers: tuple[Descriptor, ...]


@dataclass(frozen=True, slots=True)
class ImageIndex:
    """Images by platform."""

    manifests: tuple[Descriptor, ...]


def parse_document(
    data: bytes, expected_type: str | None, content_type: str | None
) -> ImageManifest | ImageIndex:
    """What `data` holds, which its digest has vouched for; raises OciFault.

    Its own words decide on what it is. They have to agree with the media type that a descriptor `promised`
    and, where that is one of a manifest, with what the server `announced`: two readers that believed
    different ones would read different things (CVE-2021-41190).
    """
    fields = _parse_json(data)
    kind = _detect_kind(fields)
    if expected_type is not None and not _matches_media_type(fields, kind, expected_type):
        raise unsafe_error(
            f"its index calls `{sanitize_text(expected_type)}` what is {_describe_type(fields, kind)}"
        )
    content_type = (content_type or "").partition(";")[0].strip().lower()
    if content_type in MANIFEST_TYPES and not _matches_media_type(fields, kind, content_type):
        raise fetch_error(
            f"the registry calls `{content_type}` what is {_describe_type(fields, kind)}",
            "check the registry: what it answers does not agree with itself",
            rejected=True,
        )
    if kind is DocumentKind.INDEX:
        return ImageIndex(_descriptors(fields, "manifests"))
    return ImageManifest(read_descriptor(fields.get("config"), "config"), _descriptors(fields, "layers"))


def _parse_json(data: bytes) -> Mapping[str, Any]:
    try:
        fields = read_json(data)
    except InvalidJsonError as error:
        raise unsafe_error(f"its manifest {error}") from None
    if not isinstance(fields, dict):
        raise unsafe_error("its manifest is not a JSON object")
    if fields.get("schemaVersion") == 1:
        raise unsafe_error(f"its manifest is of Docker's schema 1; {_NOT_SUPPORTED}")
    if type(fields.get("schemaVersion")) is not int or fields["schemaVersion"] != 2:
        raise unsafe_error(f"its manifest has no `schemaVersion` 2; {_NOT_SUPPORTED}")
    return fields


def _detect_kind(fields: Mapping[str, Any]) -> DocumentKind:
    """What the members say, and `mediaType` where it is there; raises OciFault where they disagree."""
    media_type = fields.get("mediaType")
    if media_type is not None and not (isinstance(media_type, str) and media_type in MANIFEST_TYPES):
        raise unsafe_error(
            f"its manifest is of the type `{sanitize_text(str(media_type))}`; {_NOT_SUPPORTED}"
        )
    has_manifests, has_layers = "manifests" in fields, "layers" in fields or "config" in fields
    if has_manifests == has_layers:
        raise unsafe_error(
            "its manifest is not clearly one image or an index: it has the members of both or none"
        )
    kind = DocumentKind.INDEX if has_manifests else DocumentKind.MANIFEST
    if media_type is not None and MANIFEST_TYPES[media_type] is not kind:
        raise unsafe_error(f"its manifest calls itself `{media_type}` and is {kind.value}")
    return kind


def _matches_media_type(fields: Mapping[str, Any], kind: DocumentKind, media_type: str) -> bool:
    declared = fields.get("mediaType")
    return MANIFEST_TYPES.get(media_type) is kind if declared is None else declared == media_type


def _describe_type(fields: Mapping[str, Any], kind: DocumentKind) -> str:
    declared = fields.get("mediaType")
    return kind.value if declared is None else f"`{declared}`"


def _descriptors(fields: Mapping[str, Any], place: str) -> tuple[Descriptor, ...]:
    values = fields.get(place)
    if not isinstance(values, list):
        raise unsafe_error(f"its manifest has `{place}` that are not a list")
    if len(values) > _MAX_DESCRIPTORS:
        raise unsafe_error(f"its manifest has more than {_MAX_DESCRIPTORS:,} `{place}`")
    return tuple(read_descriptor(value, f"{place}[{number}]") for number, value in enumerate(values))


def select_manifest(manifests: Sequence[Descriptor], platform: Platform) -> Descriptor:
    """The first manifest for `platform`, else the only one without a platform; raises OciFault."""
    images = [entry for entry in manifests if entry.platform != UNKNOWN_PLATFORM]
    for entry in images:
        if entry.platform and entry.platform.normalized == platform.normalized:
            return entry
    general = [entry for entry in images if entry.platform is None]
    if len(general) == 1:
        return general[0]
    raise _no_platform_error(images, platform)


def _no_platform_error(images: Sequence[Descriptor], platform: Platform) -> OciError:
    names = dict.fromkeys(str(entry.platform) if entry.platform else "none" for entry in images)
    listed = ", ".join(f"`{sanitize_text(name)}`" for name in list(names)[:_MAX_LISTED_PLATFORMS])
    more = f" and {len(names) - _MAX_LISTED_PLATFORMS:,} more" if len(names) > _MAX_LISTED_PLATFORMS else ""
    available = f"its platforms are {listed}{more}" if names else "it has no image at all"
    fault = NoMatchingPlatformError if names else OciError
    return fault(
        Reason.ARTIFACT_NOT_FOUND,
        f"it has no image for `{platform}`; {available}",
        "set `artifacts.oci.platform` in `kagent-render.yaml` to a platform that it has",
    )


def check_layers(layers: Sequence[Descriptor]) -> None:
    """Raise OciFault where a layer is of no use here, or two are one file, before any is downloaded."""
    files: dict[str, str] = {}
    for layer in layers:
        check_layer(layer)
        title = layer.annotations.get(TITLE)
        if title is None or _is_directory(layer):
            continue
        if files.setdefault(title, layer.digest) != layer.digest:
            raise unsafe_error(
                f"two of its layers have the title `{sanitize_text(title)}` and other content",
                "publish each file under a title of its own",
            )


def check_layer(layer: Descriptor) -> None:
    """Raise OciFault where a layer is of no use here."""
    media_type = layer.media_type or ""
    if layer.urls:
        raise unsafe_error(
            f"its layer `{layer.digest}` is to be downloaded from elsewhere (`urls`)",
            "publish it again with all of its layers in the registry",
        )
    if media_type != EMPTY and TITLE not in layer.annotations and tar_compression(media_type) is None:
        raise unsafe_error(
            f"a layer of the media type `{sanitize_text(media_type)}` is no tar archive and has no title",
            f"publish it as an image, as a tar archive, or as files with the annotation `{TITLE}`",
        )


def to_layer(layer: Descriptor, data: bytes) -> TarLayer | FileLayer | None:
    """What a checked layer adds to the content, None where that is nothing."""
    title = layer.annotations.get(TITLE)
    media_type = layer.media_type or ""
    if title is None and media_type == EMPTY:
        return None
    if title is None or _is_directory(layer):
        return TarLayer(data, tar_compression(media_type) or Compression.GZIP)
    return FileLayer(title, data)


def _is_directory(layer: Descriptor) -> bool:
    """Whether a layer with a title is a packed directory: the oras tools have two ways to say so.

    The command line annotates it; the Python client gives it the media type of an image's layer.
    """
    return layer.annotations.get(UNPACK) == "true" or layer.media_type == IMAGE_LAYER
