"""Download Helm charts from OCI registries and HTTP chart repositories.

A release may ask for a range of versions, such as `0.7.x`. So we first list the registry's tags or read the
repository's `index.yaml`, choose the newest version that matches, and then download its archive.

A pull request chooses the address, so each download is limited in size and time. A registry gets the same
credentials as it would for a skill, and an HTTP repository never gets any. Archives are not unpacked here:
Helm reads them, and limits their size.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Final
from urllib.parse import urljoin

import semantic_version
import yaml

from kagent_render.artifacts.oci.client import RegistryClient, read_body, translate_errors
from kagent_render.artifacts.oci.credentials import Keychain
from kagent_render.artifacts.oci.registry import Registry
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.net import MIB, FetchContext, SizeLimits, Timeouts, run_with_timeout
from kagent_render.common.trust import is_confidential
from kagent_render.common.urls import parse_origin
from kagent_render.manifests.config import OciConfig
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.packages.oci_errors import OciError, fetch_error
from kagent_render.manifests.packages.oci_reference import RegistryEndpoint, list_endpoints, parse_image
from kagent_render.sources.builds.releases import RemoteChart

_CHART_LAYER: Final = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
_MAX_BYTES: Final = 32 * MIB
_MAX_DEPTH: Final = 50
_MAX_EVENTS: Final = 500_000
"""With `_MAX_DEPTH`, this limits how much YAML one chart's entries in an index can make us load."""
_CONTEXT: Final = FetchContext(
    limits=SizeLimits(archive=_MAX_BYTES), timeouts=Timeouts(body=60, retry_window=2)
)
_TAG: Final = re.compile(r"(?![vV]?\d)[\w.-]{2,}")
"""Matches a tag such as `latest`, as opposed to a version or range such as `v1.2`, `1.x` or `>=1`."""


def download_chart(chart: RemoteChart, settings: OciConfig, *, anonymous: bool) -> bytes:
    """Return a chart's `.tgz` archive, of at most 32 MiB.

    Raises:
        OciError: The chart is missing, private or too large, or its repository cannot be reached.
    """
    if not chart.repository.startswith("oci://"):
        return _download_from_index(chart)
    name = f"{chart.repository.removeprefix('oci://')}/{chart.name}"
    image = parse_image(name)
    endpoints = list_endpoints(image, settings.mirrors, settings.insecure)
    # As in Docker, a registry on this machine may use plain HTTP.
    if is_confidential(f"http://{image.host}", proxied=False):
        endpoints = tuple(dict.fromkeys((*endpoints, *list_endpoints(image, {}, [image.host]))))
    registry = Registry(endpoints, None if anonymous else Keychain(), _CONTEXT)
    version = chart.version
    if not chart.is_pinned and not _TAG.fullmatch(version):
        version = _choose_version(chart, (tag.replace("_", "+") for tag in registry.list_tags()))
    # A tag cannot contain `+`, so Helm writes `_`.
    reference = (
        f"{name}@{version}" if version.startswith("sha256:") else f"{name}:{version.replace('+', '_')}"
    )
    manifest = registry.fetch_manifest(registry.resolve_digest(parse_image(reference)), settings.platform)
    layers = [layer for layer in manifest.layers if layer.media_type == _CHART_LAYER]
    if not layers:
        raise fetch_error("the artifact is not a Helm chart", "check the chart's address")
    if (layers[0].size or 0) > _MAX_BYTES:
        raise _too_large()
    return registry.fetch_blob(layers[0])


def _download_from_index(chart: RemoteChart) -> bytes:
    """Download a chart as described in https://helm.sh/docs/topics/chart_repository/."""
    try:
        versions = _read_versions(_get(f"{chart.repository}/index.yaml"), chart.name)
    except (yaml.YAMLError, RecursionError):
        raise fetch_error("the repository's index is not valid YAML", "check the repository's URL") from None
    entries = {str(get_field(entry, "version")): entry for entry in versions}
    entry = entries.get(chart.version) or entries[_choose_version(chart, entries)]
    with translate_errors(parse_origin(chart.repository) or ""):
        archive = _get(urljoin(f"{chart.repository}/", str(get_field(entry, "urls", 0))))
    digest = str(get_field(entry, "digest") or "").removeprefix("sha256:")
    if digest and digest != hashlib.sha256(archive).hexdigest():
        raise fetch_error(
            "the archive does not have the digest in the index", "report this to the repository's operator"
        )
    return archive


def _read_versions(index: bytes, name: str) -> list[object]:
    """Return the list at `entries.NAME` in a repository's index, which has one item for each version.

    Loading all of a large index would take gigabytes. So we go through the parser's events, keep only those
    of that list, and load them as a document of their own.
    """
    depth, key, events = 0, None, list[yaml.Event]()
    for event in yaml.parse(index, yaml.CBaseLoader):
        depth += isinstance(event, yaml.CollectionStartEvent)
        if depth > _MAX_DEPTH or len(events) > _MAX_EVENTS:
            raise fetch_error("the repository's index is too large", "commit the chart to this repository")
        # The keys at depth 2 are those of `entries`.
        if depth == 2 and isinstance(event, yaml.ScalarEvent):
            key = event.value
        elif depth > 2 and key == name:
            events.append(event)
        depth -= isinstance(event, yaml.CollectionEndEvent)
        # The chart's list has just ended.
        if events and depth == 2:
            stream = [yaml.StreamStartEvent(), yaml.DocumentStartEvent(), *events, yaml.DocumentEndEvent()]
            return get_list(yaml.load(yaml.emit(stream, Dumper=yaml.CSafeDumper), yaml.CBaseLoader))  # noqa: S506 (only strings)
    return []


def _get(url: str) -> bytes:
    """Return the body at a URL, without sending credentials, or raise `OciError`."""
    origin = parse_origin(url)
    if origin is None:
        raise fetch_error(
            "its address is not a plain HTTP, HTTPS or OCI URL", "write the repository's full URL"
        )
    scheme, _, host = origin.partition("://")
    client = RegistryClient(
        RegistryEndpoint(host, "", frozenset([host] if scheme == "http" else [])), _CONTEXT.timeouts
    )

    def request() -> bytes:
        response = client.get_anonymously(url)
        if response.status_code != 200:
            hint = "check the URL; a private chart must be in an OCI registry or in this repository"
            raise fetch_error(f"`{host}` returned HTTP {response.status_code}", hint)
        return read_body(response, _MAX_BYTES, _too_large(), _CONTEXT.on_received)

    with translate_errors(host):
        return run_with_timeout(_CONTEXT.timeouts.body, request)


def _too_large() -> OciError:
    return fetch_error("the download is larger than 32 MiB", "commit the chart to this repository")


def _choose_version(chart: RemoteChart, available: Iterable[str]) -> str:
    """Return the newest version in the chart's range."""
    versions = {}
    for text in available:
        with suppress(ValueError):
            versions[semantic_version.Version(text.removeprefix("v"))] = text
    # Helm's ranges are npm's, except that they allow commas and more spaces, as in `>= 1.2, < 2`.
    constraint = re.sub(r"(?<=[<>=~^]) ", "", " ".join(chart.version.replace(",", " ").split()))
    with suppress(ValueError):
        if best := semantic_version.NpmSpec(constraint or "*").select(versions):
            return versions[best]
    message = f"the repository has no version that matches `{sanitize_text(chart.version or '*')}`"
    raise fetch_error(message, "check the chart's name and version")
