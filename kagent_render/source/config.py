"""RenderConfig: the values of `kagent-render.yaml`, with the defaults written out.

Finds the roots that a path on the command line means.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import takewhile
from typing import TYPE_CHECKING, Final

from kagent_render.source.globs import DEFAULT_SOURCES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.formats.document import Document
    from kagent_render.fs import Reader


CONFIG_FILE: Final = "kagent-render.yaml"
"""The file that marks a root."""

CONFIG_API_VERSION: Final = "render.kagent.dev/v1alpha1"
CONFIG_KIND: Final = "RenderConfig"

TARGETS: Final = ("ate.dev/v1alpha1", "ateapi/v0.4", "ateapi/v0.4.0-alpha1")
"""The Substrate generations, and their releases that differ, that a target may name."""


@dataclass(frozen=True, slots=True)
class ControllerConfig:
    """The Service of the kagent controller that runtimes call."""

    name: str = "kagent-controller"
    namespace: str = "kagent"


@dataclass(frozen=True, slots=True)
class SubstrateConfig:
    """What Harnesses leave to the root; none has a default."""

    worker_pool: str | None = None
    snapshot_location: str | None = None
    pause_image: str | None = None


@dataclass(frozen=True, slots=True)
class S3Config:
    """Where S3 objects are when their source names no endpoint or region."""

    endpoint: str | None = None
    region: str | None = None


@dataclass(frozen=True, slots=True)
class OciConfig:
    """Which platform of an image is taken, registries that others stand in for, and those without TLS."""

    platform: str = "linux/amd64"
    mirrors: Mapping[str, str] = field(default_factory=dict)
    insecure: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RetentionConfig:
    """How many prepared revisions stay, the current one counted, and whether pruning spares them."""

    revisions: int = 3
    protect: bool = True


@dataclass(frozen=True, slots=True)
class RenderConfig:
    """One root's configuration; None where a field without a default is absent."""

    document: Document
    target: str | None = None
    sources: tuple[str, ...] = DEFAULT_SOURCES
    output: str = "rendered"
    controller: ControllerConfig = ControllerConfig()
    tools_url: str = "https://kagent-apply.kagent:8085"
    substrate: SubstrateConfig = SubstrateConfig()
    images: Mapping[str, str] = field(default_factory=dict)
    s3: S3Config = S3Config()
    oci: OciConfig = field(default_factory=OciConfig)
    retention: RetentionConfig = RetentionConfig()
    kube_version: str | None = None
    capabilities: tuple[str, ...] = ()


def find_roots(reader: Reader, directory: str = "") -> tuple[str, ...]:
    """The nearest root at or above `folder`, else every root below it; folders relative to the reader's own.

    The reader starts at the top of the Git repository, or at the file system's root where there is none.
    """
    for candidate in _walk_up(directory):
        if reader.exists(config_path(candidate)):
            return (candidate,)
    return tuple(roots_among(reader.files(directory).paths))


def roots_among(paths: Iterable[str]) -> list[str]:
    """The folders that hold a `kagent-render.yaml`, in the order of `paths`."""
    return [
        directory for directory, _, name in (path.rpartition("/") for path in paths) if name == CONFIG_FILE
    ]


def is_in_nested_root(reader: Reader, path: str) -> bool:
    """Whether a file of the root at which the reader starts is that of another root below it."""
    directories = _walk_up(path.rpartition("/")[0])
    return any(reader.exists(config_path(directory)) for directory in directories if directory)


def config_path(root: str) -> str:
    """The path of a root's configuration."""
    return f"{root}/{CONFIG_FILE}" if root else CONFIG_FILE


def output_path(root: str, output: str) -> str:
    """The output folder of a root as a path of the repository."""
    return f"{root}/{output}" if root else output


def rank_previous_outputs(root: str, abandoned: Iterable[tuple[str, str]]) -> tuple[str, ...]:
    """Output folders that may be an earlier one of `root`, likeliest first.

    `gone` are roots with output folders that are no longer theirs. The root's own come before all; of others,
    those whose paths end alike, since a folder that moves most often keeps its name.
    """
    known = sorted(abandoned)
    own = [output_path(*each) for each in known if each[0] == root]
    ranked = sorted(known, key=lambda each: -_common_suffix_length(root.split("/"), each[0].split("/")))
    return tuple(own or (output_path(*each) for each in ranked))


def _common_suffix_length(one: Sequence[str], other: Sequence[str]) -> int:
    """How many names at the end two paths share."""
    pairs = zip(reversed(one), reversed(other), strict=False)
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs))


def _walk_up(directory: str) -> Iterator[str]:
    while directory:
        yield directory
        directory = directory.rpartition("/")[0]
    yield ""
