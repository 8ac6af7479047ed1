"""Parse OCI and Docker schema 2 manifests, select a platform and classify layers.

See https://github.com/opencontainers/image-spec.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, ClassVar, Final

from pydantic import BaseModel, Field, StrictInt, ValidationError

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import FileLayer, TarLayer
from kagent_render.artifacts.oci.errors import NoMatchingPlatformError, OciError, fetch_error, unsafe_error
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import InvalidJsonError, read_json
from kagent_render.net import sanitize_text

EMPTY: Final = "application/vnd.oci.empty.v1+json"
"""Media type of the placeholder for an artifact without a config or content."""

IMAGE_LAYER: Final = "application/vnd.oci.image.layer.v1.tar+gzip"

_TAR: Final = re.compile(r"(?:.*[./+_-])?tar(?:[.+](gzip|gz|zstd))?")
_COMPRESSIONS: Final = {
    None: Compression.NONE,
    "gzip": Compression.GZIP,
    "gz": Compression.GZIP,
    "zstd": Compression.ZSTD,
}

# The variants that containerd assumes when none is given.
_DEFAULT_VARIANTS: Final = {"amd64": "v1", "arm64": "v8", "arm": "v7"}

_DIGEST: Final = r"^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$"
_MEDIA_TYPE_PART: Final = r"[A-Za-z0-9][A-Za-z0-9_!#$&^.+-]{0,126}"
_MAX_SIZE: Final = 1 << 53
_MAX_DESCRIPTORS: Final = 1000

_FIELD_PROBLEMS: Final = {
    "digest": "is neither a sha256 nor a sha512 digest",
    "size": "is not a number of bytes",
    "mediaType": "is not a media type",
    "annotations": "is not a mapping of strings",
    "platform": "is not an object",
}
_NOT_SUPPORTED: Final = "only OCI and Docker schema 2 manifests are supported"

_MAX_LISTED_PLATFORMS: Final = 8

TITLE: Final = "org.opencontainers.image.title"
UNPACK: Final = "io.deis.oras.content.unpack"


class DocumentKind(Enum):
    """Whether a registry's JSON document is an image manifest or an index. The values appear in messages."""

    MANIFEST = "an image manifest"
    INDEX = "an index"


MANIFEST_TYPES: Final = {
    "application/vnd.oci.image.manifest.v1+json": DocumentKind.MANIFEST,
    "application/vnd.oci.image.index.v1+json": DocumentKind.INDEX,
    "application/vnd.docker.distribution.manifest.v2+json": DocumentKind.MANIFEST,
    "application/vnd.docker.distribution.manifest.list.v2+json": DocumentKind.INDEX,
}
"""The supported manifest media types."""


def tar_compression(media_type: str) -> Compression | None:
    """Return the compression of a tar media type, or None for other media types."""
    found = _TAR.fullmatch(media_type)
    return _COMPRESSIONS[found[1]] if found else None


@dataclass(frozen=True, slots=True)
class Platform:
    """The operating system, architecture and optional CPU variant that an image runs on."""

    os: str
    architecture: str
    variant: str = ""

    def __str__(self) -> str:
        return "/".join(part for part in (self.os, self.architecture, self.variant) if part)

    @property
    def normalized(self) -> Platform:
        """The platform with its default CPU variant filled in, so `linux/arm64` equals `linux/arm64/v8`."""
        return Platform(
            self.os, self.architecture, self.variant or _DEFAULT_VARIANTS.get(self.architecture, "")
        )


UNKNOWN_PLATFORM: Final = Platform("unknown", "unknown")
"""The platform that image builders use for attestations in an index."""


def parse_platform(text: str) -> Platform:
    """Parse `os/architecture[/variant]`."""
    return Platform(*text.split("/"))


@dataclass(frozen=True, slots=True)
class Descriptor:
    """A reference to content by digest.

    `size` and `media_type` are None if the digest comes from an image reference instead of a manifest.
    `urls` is true for a foreign layer, which is hosted outside the registry.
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
        """The digest, which identifies this content in the URL of a registry request."""
        return self.digest

    @property
    def label(self) -> str:
        """The digest, formatted for messages."""
        return f"`{self.digest}`"

    def verify(self, data: bytes, host: str) -> None:
        """Raise OciError unless `data`, received from `host`, has the expected digest and size."""
        algorithm = self.digest.partition(":")[0]
        digest = f"{algorithm}:{hashlib.new(algorithm, data).hexdigest()}"
        if digest != self.digest or self.size not in {None, len(data)}:
            raise self.mismatch_error(f"`{digest}` of {len(data):,} bytes", host)

    def mismatch_error(self, got: str, host: str) -> OciError:
        """Create the error for content that does not match this descriptor."""
        expected = self.label if self.size is None else f"{self.label} of {self.size:,} bytes"
        return OciError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"expected {expected}, got {got} from `{host}`",
            f"check the digest with the publisher; if it is correct, the content on `{host}` "
            "may have been tampered with",
        )


class _DescriptorSchema(BaseModel):
    """A descriptor inside a manifest, where the size and media type are required."""

    digest: str = Field(pattern=_DIGEST)
    size: StrictInt = Field(ge=0, lt=_MAX_SIZE)
    media_type: str = Field(alias="mediaType", pattern=f"^{_MEDIA_TYPE_PART}/{_MEDIA_TYPE_PART}$")
    annotations: dict[str, str] | None = None
    platform: Platform | None = None
    urls: Any = None

    def to_descriptor(self) -> Descriptor:
        return Descriptor(
            self.digest, self.size, self.media_type, self.annotations or {}, self.platform, bool(self.urls)
        )


def _parse_descriptor(value: object, path: str) -> Descriptor:
    try:
        return _DescriptorSchema.model_validate(value).to_descriptor()
    except ValidationError as error:
        match error.errors()[0]["loc"]:
            case ("platform", _):
                problem = f"`{path}.platform` must have `os` and `architecture`, with string values"
            case (str(name), *_):
                problem = f"`{path}.{name}` {_FIELD_PROBLEMS[name]}"
            case _:
                problem = f"`{path}` is not a descriptor"
        raise unsafe_error(f"its {problem}") from None


@dataclass(frozen=True, slots=True)
class Tag:
    """A mutable name for a manifest or index."""

    name: str
    kind: ClassVar[str] = "tag"
    size: ClassVar[None] = None

    @property
    def label(self) -> str:
        """The tag, formatted for messages."""
        return f"the tag `{self.name}`"

    def verify(self, data: bytes, host: str) -> None:
        """Accept any content, because a tag has no digest to verify."""


@dataclass(frozen=True, slots=True)
class ImageManifest:
    """The config and layers of one image or artifact, lowest layer first."""

    config: Descriptor
    layers: tuple[Descriptor, ...]


@dataclass(frozen=True, slots=True)
class ImageIndex:
    """A list of manifests for different platforms."""

    manifests: tuple[Descriptor, ...]


def parse_document(
    data: bytes, expected_type: str | None, content_type: str | None
) -> ImageManifest | ImageIndex:
    """Parse an OCI image manifest, or an index that lists one manifest per platform.

    The JSON fields determine which of the two it is. The answer must not contradict `expected_type`, the
    media type in the index that linked here, or the HTTP `content_type`. Otherwise two clients could get
    different images from the same digest (CVE-2021-41190).

    Raises:
        OciError: The document is malformed, unsupported or ambiguous.
    """
    fields = _parse_json(data)
    kind = _detect_kind(fields)
    if expected_type is not None and not _matches_media_type(fields, kind, expected_type):
        raise unsafe_error(
            f"its index declares `{sanitize_text(expected_type)}`, "
            f"but the document is {_describe_type(fields, kind)}"
        )
    content_type = (content_type or "").partition(";")[0].strip().lower()
    if content_type in MANIFEST_TYPES and not _matches_media_type(fields, kind, content_type):
        raise fetch_error(
            f"the registry declares `{content_type}`, but the document is {_describe_type(fields, kind)}",
            "report the inconsistent response to the registry's operator",
            rejected=True,
        )
    if kind is DocumentKind.INDEX:
        return ImageIndex(_parse_descriptors(fields, "manifests"))
    return ImageManifest(
        _parse_descriptor(fields.get("config"), "config"), _parse_descriptors(fields, "layers")
    )


def _parse_json(data: bytes) -> Mapping[str, Any]:
    try:
        fields = read_json(data)
    except InvalidJsonError as error:
        raise unsafe_error(f"its manifest {error}") from None
    if not isinstance(fields, dict):
        raise unsafe_error("its manifest is not a JSON object")
    if fields.get("schemaVersion") == 1:
        raise unsafe_error(f"its manifest uses Docker schema 1; {_NOT_SUPPORTED}")
    if type(fields.get("schemaVersion")) is not int or fields["schemaVersion"] != 2:
        raise unsafe_error(f"its manifest has no `schemaVersion` 2; {_NOT_SUPPORTED}")
    return fields


def _detect_kind(fields: Mapping[str, Any]) -> DocumentKind:
    """Return whether the JSON `fields` describe an OCI image manifest or an index.

    Raises OciError if they fit both or neither, or contradict the document's own `mediaType`.
    """
    media_type = fields.get("mediaType")
    if media_type is not None and not (isinstance(media_type, str) and media_type in MANIFEST_TYPES):
        raise unsafe_error(
            f"its manifest has the media type `{sanitize_text(str(media_type))}`; {_NOT_SUPPORTED}"
        )
    has_manifests, has_layers = "manifests" in fields, "layers" in fields or "config" in fields
    if has_manifests == has_layers:
        raise unsafe_error("its manifest must have either `manifests`, or `config` and `layers`")
    kind = DocumentKind.INDEX if has_manifests else DocumentKind.MANIFEST
    if media_type is not None and MANIFEST_TYPES[media_type] is not kind:
        raise unsafe_error(f"its manifest has the media type `{media_type}`, but is {kind.value}")
    return kind


def _matches_media_type(fields: Mapping[str, Any], kind: DocumentKind, media_type: str) -> bool:
    declared = fields.get("mediaType")
    return MANIFEST_TYPES.get(media_type) is kind if declared is None else declared == media_type


def _describe_type(fields: Mapping[str, Any], kind: DocumentKind) -> str:
    declared = fields.get("mediaType")
    return kind.value if declared is None else f"`{declared}`"


def _parse_descriptors(fields: Mapping[str, Any], name: str) -> tuple[Descriptor, ...]:
    values = fields.get(name)
    if not isinstance(values, list):
        raise unsafe_error(f"its manifest field `{name}` is not a list")
    if len(values) > _MAX_DESCRIPTORS:
        raise unsafe_error(f"its manifest has more than {_MAX_DESCRIPTORS:,} `{name}`")
    return tuple(_parse_descriptor(value, f"{name}[{number}]") for number, value in enumerate(values))


def select_manifest(manifests: Sequence[Descriptor], platform: Platform) -> Descriptor:
    """Choose the image for `platform` from a multi-platform index.

    The first match wins. If nothing matches and exactly one entry declares no platform, that entry is used.

    Raises:
        OciError: No manifest matches.
    """
    images = [entry for entry in manifests if entry.platform != UNKNOWN_PLATFORM]
    for entry in images:
        if entry.platform and entry.platform.normalized == platform.normalized:
            return entry
    without_platform = [entry for entry in images if entry.platform is None]
    if len(without_platform) == 1:
        return without_platform[0]
    raise _no_platform_error(images, platform)


def _no_platform_error(images: Sequence[Descriptor], platform: Platform) -> OciError:
    names = dict.fromkeys(str(entry.platform) if entry.platform else "none" for entry in images)
    listed = ", ".join(f"`{sanitize_text(name)}`" for name in list(names)[:_MAX_LISTED_PLATFORMS])
    more = f" and {len(names) - _MAX_LISTED_PLATFORMS:,} more" if len(names) > _MAX_LISTED_PLATFORMS else ""
    available = f"its platforms are {listed}{more}" if names else "the index is empty"
    error_type = NoMatchingPlatformError if names else OciError
    return error_type(
        Reason.ARTIFACT_NOT_FOUND,
        f"it has no image for `{platform}`; {available}",
        "set `artifacts.oci.platform` in `kagent-render.yaml` to an available platform",
    )


def check_layers(layers: Sequence[Descriptor]) -> None:
    """Raise OciError if a layer is unsupported, or if two layers give different content to one file name.

    The second check applies to layers that hold a single file, named by the layer's title annotation.
    """
    files: dict[str, str] = {}
    for layer in layers:
        check_layer(layer)
        title = layer.annotations.get(TITLE)
        if title is None or _is_directory(layer):
            continue
        if files.setdefault(title, layer.digest) != layer.digest:
            raise unsafe_error(
                f"two of its layers have the title `{sanitize_text(title)}` but different content",
                "publish each file with a unique title",
            )


def check_layer(layer: Descriptor) -> None:
    """Raise OciError unless the layer is stored in the registry and has a supported format.

    It must be empty, a tar archive, or a file that is named by a title annotation.
    """
    media_type = layer.media_type or ""
    if layer.urls:
        raise unsafe_error(
            f"its layer `{layer.digest}` is hosted outside the registry (`urls`)",
            "publish it again with all of its layers in the registry",
        )
    if media_type != EMPTY and TITLE not in layer.annotations and tar_compression(media_type) is None:
        raise unsafe_error(
            f"a layer of the media type `{sanitize_text(media_type)}` is not a tar archive and has no title",
            f"publish it as an image, as a tar archive, or as files with the annotation `{TITLE}`",
        )


def to_layer(layer: Descriptor, data: bytes) -> TarLayer | FileLayer | None:
    """Wrap a downloaded blob as a tar or file layer. Return None for OCI's empty placeholder layer."""
    title = layer.annotations.get(TITLE)
    media_type = layer.media_type or ""
    if title is None and media_type == EMPTY:
        return None
    if title is None or _is_directory(layer):
        return TarLayer(data, tar_compression(media_type) or Compression.GZIP)
    return FileLayer(title, data)


def _is_directory(layer: Descriptor) -> bool:
    """Return whether a layer with a title annotation is a directory packed by ORAS, not a single file.

    The ORAS CLI marks directories with an extra annotation. The ORAS Python client instead gives them the
    media type of an image layer.
    """
    return layer.annotations.get(UNPACK) == "true" or layer.media_type == IMAGE_LAYER
