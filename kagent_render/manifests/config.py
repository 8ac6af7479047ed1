"""Project settings, source glob patterns, and the search for projects.

A project is a directory that contains `kagent-render.yaml`. `renderconfig.py` validates that file. In its
patterns, `*` and `?` match within a name and `**` matches across directories.
"""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from functools import lru_cache
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.common.fs import CONFIG_FILE, Reader
from kagent_render.common.values import value_class

DEFAULT_SOURCES = ("**/*.yaml", "**/*.yml", "**/*.json")
"""Default value of `spec.sources`."""


_NOTHING = re.compile(r"(?!)")

DEFAULT_OUTPUT: Final = "rendered"
DEFAULT_TOOLS_URL: Final = "http://kagent-apply.kagent:8085"

SUBSTRATE_PLACEHOLDERS: Final = {"workerPool": "default", "snapshotLocation": "s3://agent-snapshots/kagent"}
"""The values that `init` writes to `spec.substrate`."""
CONTROLLER_TARGET: Final = "kagent/v1"
"""The target for agents that kagent 1.0's controller runs."""

V0_TARGET: Final = "kagent/v0"
"""The target for agents that the controller of kagent 0.9 or 0.10 runs."""

LOCK_ONLY_TARGETS: Final = (CONTROLLER_TARGET, V0_TARGET)
"""The targets that render only locks, because kagent's controller reads the source manifests.

Each of these targets compiles both kagent 0.x and kagent 1.0 agents.
"""

TARGETS: Final = ("ateapi/v1", *LOCK_ONLY_TARGETS, "ate.dev/v1alpha1")
"""Valid values of `spec.target`."""

SNAPSHOT_LOCATION_GATE: Final = "PerTemplateSnapshotLocation"
"""The Substrate 1.0 feature gate that must be on for an ActorTemplate to set a snapshot location."""


@value_class
class Glob:
    """A compiled pattern with one regular expression per path segment. None represents `**`."""

    steps: tuple[re.Pattern[str] | None, ...]

    def matches(self, path: str) -> bool:
        """Return whether the entire path matches."""
        return _match(self.steps, path.split("/"))

    def covers(self, path: str) -> bool:
        """Return whether the path or one of its parent directories matches."""
        parts = path.split("/")
        return any(_match(self.steps, parts[:length]) for length in range(len(parts), 0, -1))


@value_class
class PathFilter:
    """A set of include and exclude patterns. Exclusions win regardless of order."""

    included: tuple[Glob, ...]
    excluded: tuple[Glob, ...]

    def matches(self, path: str) -> bool:
        """Return whether the path is included and not excluded."""
        return any(glob.matches(path) for glob in self.included) and not self.excludes(path)

    def excludes(self, path: str) -> bool:
        """Return whether an exclude pattern matches the path or one of its parent directories."""
        return any(glob.covers(path) for glob in self.excluded)

    def may_match_below(self, directory: str) -> bool:
        """Return whether a file in the directory or its subdirectories could match."""
        parts = directory.split("/")
        return not self.excludes(directory) and any(
            _match(glob.steps[: index + (step is None)], parts)
            for glob in self.included
            for index, step in enumerate(glob.steps)
        )


def compile_filter(patterns: Iterable[str]) -> PathFilter:
    """Compile glob patterns into a filter. A pattern that starts with `!` excludes paths.

    If there are only exclusions, all other `.yaml`, `.yml` and `.json` files are included.
    """
    patterns = list(patterns)
    included = [pattern for pattern in patterns if not pattern.startswith("!")]
    excluded = [pattern.removeprefix("!") for pattern in patterns if pattern.startswith("!")]
    return PathFilter(
        tuple(compile_glob(pattern) for pattern in included or (DEFAULT_SOURCES if excluded else ())),
        tuple(compile_glob(pattern) for pattern in excluded),
    )


@lru_cache(maxsize=256)
def compile_glob(pattern: str) -> Glob:
    """Compile a pattern relative to the project, ignoring empty and `.` segments."""
    steps = _split_pattern(pattern)
    # Collapse `**/**` to `**`.
    steps = [
        step for index, step in enumerate(steps) if step != "**" or index == 0 or steps[index - 1] != "**"
    ]
    return Glob(tuple(None if step == "**" else re.compile(fnmatch.translate(step)) for step in steps))


def literal_prefix(pattern: str) -> str:
    """Return the leading directories of a pattern, up to the first wildcard."""
    directories = _split_pattern(pattern.removeprefix("!"))[:-1]
    plain = next(
        (index for index, step in enumerate(directories) if set(step) & set("*?[")), len(directories)
    )
    return "/".join(directories[:plain])


def _split_pattern(pattern: str) -> list[str]:
    return [step for step in pattern.split("/") if step not in ("", ".")]


def _match(steps: Sequence[re.Pattern[str] | None], parts: Sequence[str]) -> bool:
    """Return whether a path matches a glob, comparing them segment by segment.

    After a mismatch, only the most recent `**` is retried, which avoids exponential running time.
    """
    step = part = 0
    retry: tuple[int, int] | None = None
    while part < len(parts):
        pattern = steps[step] if step < len(steps) else _NOTHING
        if pattern is None:
            step += 1
            retry = step, part
        elif pattern.match(parts[part]):
            step += 1
            part += 1
        elif retry is not None:
            step, part = retry[0], retry[1] + 1
            retry = step, part
        else:
            return False
    return all(pattern is None for pattern in steps[step:])


@value_class
class ControllerConfig:
    """The Service of the kagent controller that runtimes call."""

    name: str = "kagent-controller"
    namespace: str = "kagent"


@value_class
class SubstrateConfig:
    """Project-wide Substrate settings. A Harness can override the worker pool and snapshot location."""

    worker_pool: str | None = None
    snapshot_location: str | None = None
    pause_image: str | None = None
    worker_pool_namespace: str | None = None
    cpu_millicores: int = 1000
    memory_bytes: int = 1 << 30
    snapshots: str | None = None
    probe_timeout: int | None = None
    preview_gates: tuple[str, ...] = (SNAPSHOT_LOCATION_GATE,)


@value_class
class S3Config:
    """Defaults for S3 sources that omit the endpoint or region."""

    endpoint: str | None = None
    region: str | None = None


@value_class
class OciConfig:
    """The image platform to select, registry mirrors, and registries to access without TLS."""

    platform: str = "linux/amd64"
    mirrors: Mapping[str, str] = field(default_factory=dict)
    insecure: tuple[str, ...] = ()


@value_class
class RetentionConfig:
    """Pruning settings. If `protect` is true, Argo CD and Flux are told not to prune ActorTemplates."""

    protect: bool = True


@value_class
class EntryPointConfig:
    """A kustomization, Flux or Argo CD object, or chart in `spec.entrypoints`. `kind` says which it is."""

    kind: str
    path: str
    values: tuple[str, ...] = ()
    namespace: str | None = None
    release: str | None = None
    repository: str | None = None
    version: str | None = None


@value_class
class RenderConfig:
    """A project's validated settings, with defaults applied. See `docs/reference/configuration.md`."""

    document: Document
    target: str | None = None
    sources: tuple[str, ...] = DEFAULT_SOURCES
    output: str = DEFAULT_OUTPUT
    controller: ControllerConfig = ControllerConfig()
    tools_url: str = DEFAULT_TOOLS_URL
    substrate: SubstrateConfig = SubstrateConfig()
    images: Mapping[str, str] = field(default_factory=dict)
    s3: S3Config = S3Config()
    oci: OciConfig = field(default_factory=OciConfig)
    retention: RetentionConfig = RetentionConfig()
    kube_version: str | None = None
    plugin_init_containers: bool = False
    capabilities: tuple[str, ...] = ()
    namespace: str | None = None
    entrypoints: tuple[EntryPointConfig, ...] | None = None
    remote_charts: tuple[EntryPointConfig, ...] = ()
    """The remote charts in `spec.entrypoints`. They are reviewed, but locks do not depend on them."""
    preview: bool = False
    """True if the agents are compiled only to run on this machine. Only `Project.preview` sets this."""
    replaces_runtimes: bool = False
    """True if kagent-runtime replaces kagent's own runtimes. Only `Project.preview` sets this."""

    @property
    def locks_only(self) -> bool:
        """Whether kagent's controller runs the agents, so that no ActorTemplates are rendered."""
        return self.target in LOCK_ONLY_TARGETS


def find_roots(reader: Reader, directory: str = "") -> tuple[str, ...]:
    """Return the directory of the project that contains `directory`, or else of all projects below it.

    Paths are relative to the top directory of `reader`. The search cannot go above that directory, so it
    should be the top of the Git repository or file system.
    """
    for candidate in _walk_up(directory):
        if reader.exists(config_path(candidate)):
            return (candidate,)
    return tuple(roots_among(reader.files(directory).paths))


def roots_among(paths: Iterable[str]) -> list[str]:
    """Return the directory of each `kagent-render.yaml` in `paths`."""
    return [
        directory for directory, _, name in (path.rpartition("/") for path in paths) if name == CONFIG_FILE
    ]


def is_in_nested_root(reader: Reader, path: str) -> bool:
    """Return whether a file belongs to a nested project: a subdirectory with its own `kagent-render.yaml`."""
    directories = _walk_up(path.rpartition("/")[0])
    return any(reader.exists(config_path(directory)) for directory in directories if directory)


def config_path(root: str) -> str:
    """Return the path of a project's `kagent-render.yaml`."""
    return f"{root}/{CONFIG_FILE}" if root else CONFIG_FILE


def output_path(root: str, output: str) -> str:
    """Return the path of a project's output directory."""
    return f"{root}/{output}" if root else output


def _walk_up(directory: str) -> Iterator[str]:
    while directory:
        yield directory
        directory = directory.rpartition("/")[0]
    yield ""


@value_class
class EntryPoint:
    """The objects built from a kustomization, Flux Kustomization, Argo CD Application or Helm chart.

    Attributes:
        kind: "kustomize", "flux", "argocd" or "helm". Flux and Argo CD objects are called deployers.
        path: The directory of the kustomization or chart, or the file that defines the deployer. Like all
            paths here, it is relative to the project.
        label: The name to show in messages.
        documents: The built objects that the renderer uses. Empty if the build failed.
        inputs: The files that affect the build, including missing ones.
        patches: The inputs that are kustomize patches.
        values: The values files that are listed for a chart, in order.
        substitutes: Whether Flux substitutes variables in the built objects.
        variable_files: The files that Flux variables were taken from.
    """

    kind: str
    path: str
    label: str
    documents: tuple[Document, ...]
    inputs: frozenset[str]
    patches: tuple[str, ...] = ()
    values: tuple[str, ...] = ()
    substitutes: bool = False
    variable_files: tuple[str, ...] = ()
