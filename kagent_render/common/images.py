"""Parse image references, `[registry/]repository[:tag][@digest]`.

Short names follow Docker's rules, so `alpine` means the repository `library/alpine` on Docker Hub with the
tag `latest`. Each part is validated here, because it later becomes part of a request's URL.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.errors import RenderError
from kagent_render.common.urls import MAX_PORT

DOCKER_HUB: Final = "registry-1.docker.io"
"""The API host of Docker Hub, the default registry."""

_HOST: Final = re.compile(r"(?:[a-z0-9](?:[a-z0-9._-]*[a-z0-9])?|\[[0-9a-f:.]+\])(?::([0-9]{1,5}))?")
"""Matches a host such as `ghcr.io`, `localhost:5000` or `[::1]:5000`, and captures the port."""
_SEGMENT: Final = re.compile(r"[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*")
"""Matches one part of a repository's name, such as `my-skills` in `acme/my-skills`."""
_TAG: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
"""Matches a tag, such as `v1.2.0-rc.1`."""
_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")
_DEFAULT_TAG: Final = "latest"
_MAX_NAME_LENGTH: Final = 255
_HINT: Final = "write the reference as `registry/repository@sha256:` followed by 64 hex digits"
_ARCHITECTURE_ALIASES: Final = {"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64"}
"""Other names that containerd accepts for the CPUs of nodes."""

HUB_NAMES: Final = frozenset({"docker.io", "index.docker.io", DOCKER_HUB})
"""Aliases for Docker Hub in references and configuration files."""


class InvalidImageError(RenderError):
    """An image reference is malformed."""


@dataclass(frozen=True, slots=True)
class DigestReference:
    """An immutable reference to an image, by digest."""

    host: str
    repository: str
    digest: str


@dataclass(frozen=True, slots=True)
class TaggedReference:
    """A mutable reference to an image, by tag."""

    host: str
    repository: str
    tag: str


def registry_host(reference: str) -> str:
    """Return the registry host of a reference, defaulting to Docker Hub."""
    return canonical_host(_split_registry(reference)[0])


def image_repository(image: str) -> str:
    """Return an image's name without its tag and digest, such as `host:5000/app` for `host:5000/app:1`."""
    return re.sub(r":[^:/]*$", "", image.partition("@")[0])


def canonical_host(registry: str) -> str:
    """Map Docker Hub's aliases to its API host, and return other hosts unchanged."""
    return DOCKER_HUB if registry.lower() in HUB_NAMES else registry


def parse_reference(text: str) -> DigestReference:
    """Parse a reference that must have a digest, ignoring any tag. Raises InvalidImageError."""
    if "://" in text:
        raise InvalidImageError("the reference begins with a scheme", "remove everything up to `://`")
    name, _, digest = text.rpartition("@")
    registry, rest = _split_registry(name)
    host = _parse_host(registry)
    if not _DIGEST.fullmatch(digest):
        raise _malformed_error("it has no sha256 digest")
    return DigestReference(host, _parse_repository(rest, host)[0], digest)


def parse_image(text: str) -> DigestReference | TaggedReference:
    """Parse a container image reference, defaulting to the tag `latest`. Raises InvalidImageError."""
    if not text:
        raise _malformed_error("it is empty")
    name, at, digest = text.rpartition("@")
    if "@" in name or (at and "://" not in text and not _DIGEST.fullmatch(digest)):
        raise _malformed_error("there is no sha256 digest after the first `@`")
    if at or "://" in text:
        return parse_reference(text)
    registry, rest = _split_registry(text)
    host = _parse_host(registry)
    repository, tag = _parse_repository(rest, host)
    return TaggedReference(host, repository, tag or _DEFAULT_TAG)


def format_digest_reference(image: DigestReference | TaggedReference, digest: str) -> str:
    """Return a fully qualified reference to `digest` in the repository of `image`."""
    registry = "docker.io" if image.host == DOCKER_HUB else image.host
    return f"{registry}/{image.repository}@{digest}"


def _split_registry(name: str) -> tuple[str, str]:
    """Split a name into its registry and the rest.

    `ghcr.io/app` names a registry, but `acme/app` does not.
    """
    first, slash, rest = name.partition("/")
    if slash and ("." in first or ":" in first or first == "localhost"):
        return first, rest
    return DOCKER_HUB, name


def _parse_host(registry: str) -> str:
    host = canonical_host(registry.lower())
    match = _HOST.fullmatch(host)
    if not match or len(host) > _MAX_NAME_LENGTH or not 0 < int(match[1] or 443) <= MAX_PORT:
        raise _malformed_error(f"`{sanitize_text(registry)}` is not a registry")
    return host


def _parse_repository(text: str, host: str) -> tuple[str, str]:
    """Return the full repository name and the tag, which may be empty."""
    name, colon, tag = text.partition(":")
    if colon and not _TAG.fullmatch(tag):
        raise _malformed_error(f"`{sanitize_text(tag)}` is not a tag")
    if name != name.lower():
        raise InvalidImageError(
            f"the repository `{sanitize_text(name)}` has upper-case letters",
            "write the repository in lower case",
        )
    if len(name) > _MAX_NAME_LENGTH or not all(_SEGMENT.fullmatch(part) for part in name.split("/")):
        raise _malformed_error(f"`{sanitize_text(name)}` is not a repository")
    return (f"library/{name}" if host == DOCKER_HUB and "/" not in name else name), tag


def _malformed_error(problem: str) -> InvalidImageError:
    return InvalidImageError(f"the reference is malformed: {problem}", _HINT)


def normalize_architecture(name: str) -> str:
    """Return the name that a CPU has in a platform, such as `arm64` for `aarch64`."""
    return _ARCHITECTURE_ALIASES.get(name.lower(), name.lower())
