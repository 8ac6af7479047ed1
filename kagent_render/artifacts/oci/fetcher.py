"""Fetching OCI artifacts by digest: the reference's document, the platform's image, its layers."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kagent_render.api.hub import OciSource, Origin
from kagent_render.api.source_identity import format_origin
from kagent_render.artifacts.errors import ArchiveError, Violation
from kagent_render.artifacts.oci.credentials import Keychain
from kagent_render.artifacts.oci.errors import OciError, too_large_error, unsafe_error
from kagent_render.artifacts.oci.manifest import (
    Descriptor,
    ImageManifest,
    parse_document,
    parse_platform,
    select_manifest,
)
from kagent_render.artifacts.oci.reference import list_endpoints, parse_image, parse_reference
from kagent_render.artifacts.oci.registry import MAX_DOCUMENT_BYTES, Registry, resolve_digest

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kagent_render.artifacts.archive.layers import FileLayer, TarLayer
    from kagent_render.artifacts.oci.reference import DigestReference, TaggedReference
    from kagent_render.artifacts.package import Package
    from kagent_render.net import FetchContext, SizeLimits


_MAX_INDEX_DEPTH: Final = 3


@dataclass(frozen=True, slots=True)
class OciSettings:
    """RenderConfig's `artifacts.oci`: the platform of images, mirrors by registry, hosts without TLS."""

    platform: str = "linux/amd64"
    mirrors: Mapping[str, str] = field(default_factory=dict)
    insecure: tuple[str, ...] = ()


class OciFetcher:
    """Fetches OCI images and artifacts by digest; logins are looked up when a registry asks for one."""

    reads_paths = False

    def __init__(self, settings: OciSettings | None = None, keychain: Keychain | None = None) -> None:
        self._settings = settings or OciSettings()
        self._keychain = keychain or Keychain()

    def settings(self, origin: Origin) -> dict[str, str]:
        """The platform, which decides on what an index leads to."""
        assert isinstance(origin, OciSource)
        return {"platform": self._settings.platform}

    def fetch(self, origin: Origin, paths: Sequence[str], context: FetchContext) -> Package:  # noqa: ARG002
        """The files of the image or artifact that `origin` names; raises ArtifactFailure."""
        from kagent_render.artifacts.archive.layers import read_layers

        assert isinstance(origin, OciSource)
        try:
            return read_layers(self._fetch_layers(origin, context), context.limits)
        except OciError as error:
            raise error.with_source(origin) from None
        except ArchiveError as refused:
            raise refused.with_source(format_origin(origin)) from None

    def resolve_digest(self, reference: str, context: FetchContext) -> str:
        """The digest of the manifest or index that an image's reference names now; raises OciFault."""
        image = parse_image(reference)
        return resolve_digest(image, self._open_registry(image, context))

    def _fetch_layers(self, origin: OciSource, context: FetchContext) -> list[TarLayer | FileLayer]:
        reference = parse_reference(origin.reference)
        registry = self._open_registry(reference, context)
        manifest = self._fetch_manifest(registry, Descriptor(reference.digest))
        return _download_layers(registry, manifest, context.limits)

    def _open_registry(self, reference: DigestReference | TaggedReference, context: FetchContext) -> Registry:
        endpoints = list_endpoints(reference, self._settings.mirrors, self._settings.insecure)
        return Registry(endpoints, self._keychain, context)

    def _fetch_manifest(self, registry: Registry, descriptor: Descriptor) -> ImageManifest:
        """The manifest for the platform, through as many indexes as anybody nests."""
        for _ in range(_MAX_INDEX_DEPTH):
            if (descriptor.size or 0) > MAX_DOCUMENT_BYTES:
                raise too_large_error("its manifest is larger than 4 MiB")
            received = registry.fetch_document(descriptor)
            document = parse_document(received.data, descriptor.media_type, received.media_type)
            if isinstance(document, ImageManifest):
                return document
            descriptor = select_manifest(document.manifests, parse_platform(self._settings.platform))
        raise unsafe_error(f"its indexes lead to indexes more than {_MAX_INDEX_DEPTH - 1} times")


def _download_layers(
    registry: Registry, manifest: ImageManifest, limits: SizeLimits
) -> list[TarLayer | FileLayer]:
    """The layers in order, one after another: artifacts are fetched beside each other already."""
    from kagent_render.artifacts.oci.manifest import check_layers, to_layer

    if (manifest.config.size or 0) > MAX_DOCUMENT_BYTES:
        raise too_large_error("its configuration is larger than 4 MiB")
    check_layers(manifest.layers)
    unique = {(layer.digest, layer.size): layer for layer in manifest.layers}
    if sum(layer.size or 0 for layer in unique.values()) > limits.archive:
        raise ArchiveError(Violation.ARCHIVE_TOO_LARGE, archive_name="the artifact")
    registry.fetch_blob(manifest.config)
    blobs = {key: registry.fetch_blob(layer) for key, layer in unique.items()}
    found = (to_layer(layer, blobs[layer.digest, layer.size]) for layer in manifest.layers)
    return [layer for layer in found if layer is not None]
