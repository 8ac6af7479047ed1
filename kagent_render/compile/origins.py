"""Egress origins: `scheme://host:port` out of the URLs and names that a boundary uses.

Where a runtime's requests go, as an egress policy knows it: by the name of a host, never by an address.
"""

from __future__ import annotations

import functools
import re
from dataclasses import dataclass
from urllib.parse import urlsplit

from kagent_render.api.hub import GitSource, OciSource, Origin, S3Source
from kagent_render.api.syntax import is_dns_label, is_dns_subdomain
from kagent_render.artifacts.oci.reference import registry_host

_HOST = re.compile(r"[a-z0-9_](?:[a-z0-9_.-]*[a-z0-9_])?\.?|[0-9a-f:.]*:[0-9a-f:.]*(?:%[a-z0-9.]+)?")
_CONTROL_CHARACTER = re.compile(r"[\0-\x1f\x7f]")
DEFAULT_PORTS = {"http": 80, "https": 443}
DEFAULT_S3_REGION = "us-east-1"

_MAX_HOST_LENGTH = 253
_NUMBER = re.compile(r"0x[0-9a-f]*|[0-9]+")


@functools.lru_cache(maxsize=1024)
def url_origin(url: str) -> str | None:
    """The origin of an http(s) URL with its port written out; None for anything else."""
    if _CONTROL_CHARACTER.search(url):  # `urlsplit` leaves some of them out, and clients go elsewhere
        return None
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        return None
    name = parts.hostname or ""
    if parts.scheme not in DEFAULT_PORTS or port == 0 or not _HOST.fullmatch(name):
        return None
    host = f"[{name}]" if ":" in name else name
    return f"{parts.scheme}://{host}:{port or DEFAULT_PORTS[parts.scheme]}"


def s3_endpoint(source: S3Source, endpoint: str | None, region: str | None) -> str:
    """Where one S3 object is read from: its own endpoint, the configured one, else AWS by region."""
    regional = f"https://s3.{source.region or region or DEFAULT_S3_REGION}.amazonaws.com"
    return source.endpoint or endpoint or regional


def artifact_origin(
    source: Origin, endpoint: str | None, region: str | None, insecure: tuple[str, ...]
) -> str | None:
    """The origin that a runtime contacts to read an artifact."""
    if isinstance(source, GitSource):
        return url_origin(source.url)
    if isinstance(source, S3Source):
        return url_origin(s3_endpoint(source, endpoint, region))
    assert isinstance(source, OciSource)
    host = registry_host(source.reference)
    return url_origin(f"{'http' if host in insecure else 'https'}://{host}")


@dataclass(frozen=True, slots=True)
class Destination:
    """Scheme, host and port of an origin; the host in lower case, without the dot that may end it."""

    scheme: str
    host: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


def parse_destination(origin: str) -> Destination:
    """The parts of an origin, `scheme://host:port`."""
    scheme, _, rest = origin.partition("://")
    host, _, port = rest.rpartition(":")
    return Destination(scheme, host.strip("[]").lower().removesuffix("."), int(port))


def host_problem(host: str) -> str | None:
    """Why an egress policy cannot name a host; None where it can."""
    shown = host[:_MAX_HOST_LENGTH]
    if is_ip_address(host):
        return f"`{shown}` is an IP address, and an egress policy allows hosts by their DNS names alone"
    if _NUMBER.fullmatch(host.rpartition(".")[2]):
        return f"`{shown}` ends in a number as an address does, and an egress policy takes no such name"
    if not is_dns_subdomain(host) or not all(is_dns_label(label) for label in host.split(".")):
        return f"`{shown}` is no DNS name, and an egress policy allows hosts by their DNS names alone"
    return None


def is_ip_address(host: str) -> bool:
    """Whether some client takes `host` for an IP address.

    That is every IPv6 form, and whatever is made of numbers alone: `127.1`, `2130706433`, `0x7f.1`.
    """
    return ":" in host or all(_NUMBER.fullmatch(label) for label in host.split("."))
