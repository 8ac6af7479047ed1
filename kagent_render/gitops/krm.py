"""Run as a kustomize or kpt (KRM) function, which adds rendered objects to a list of manifests.

The function's settings, `functionConfig`, can have two kinds. A KagentRender names a project
directory, and the rendered objects must match that project's committed locks. A RenderConfig
supplies the configuration inline, and no locks are checked.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from kagent_render.api.paths import CONFIG_API_VERSION, CONFIG_KIND
from kagent_render.api.renderconfig import read_config
from kagent_render.diagnostics.model import Diagnostic, ObjectRef, deduplicate
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.formats.yaml_reader import read_yaml
from kagent_render.fs import CONFIG_FILE, ExplicitFiles, MemoryFiles, Reader
from kagent_render.gitops.generate import generate_objects
from kagent_render.gitops.resource_list import (
    Item,
    ResourceList,
    ResourceListError,
    Result,
    diagnostic_to_result,
    dump_node,
    error_result,
    is_orchestrator_annotation,
    make_item,
    orchestrator_annotations,
    path_annotations,
    read_resource_list,
    with_annotations,
    without_entries,
    without_orchestrator_annotations,
)
from kagent_render.output.plan import CONFIG_MAP, AppliedObject
from kagent_render.pipeline.check import RootRun, plan_and_compare, prepare_root
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.roots import Root, open_output, translate_output_errors
from kagent_render.source.config import DEFAULT_SOURCES
from kagent_render.source.objects import PRIMARY_KINDS, SUPPORTING_KINDS
from kagent_render.source.readers import WorkTree

_SPEC_FIELDS: Final = {"root": str, "strict": bool}

CONFIG_MAP_DIRECTORY: Final = "configmaps"

ROOT_KIND: Final = "KagentRender"

_AGENT_GROUPS: Final = frozenset(group for group, _ in PRIMARY_KINDS)


def run_function(data: bytes, *, strict: bool, use_cache: bool) -> tuple[bytes, list[Result]]:
    """Process a serialized ResourceList, and return the output ResourceList and its diagnostics (`results`).

    If there is an error, the output contains the input objects unchanged.
    """
    resources = ResourceList()
    try:
        resources = read_resource_list(data)
        prepared = _prepare_items(resources, strict=strict, use_cache=use_cache)
    except (ResourceListError, FunctionConfigError) as error:
        prepared = PreparedItems(results=[error_result(error.message, error.hint)])
    failed = any(result["severity"] == "error" for result in prepared.results)
    items = resources.items if failed else merge_objects(resources.items, prepared.objects)
    return resources.dump(items, prepared.results), prepared.results


class FunctionConfigError(RenderError):
    """The `functionConfig` is missing or invalid."""


@dataclass(frozen=True, slots=True)
class FunctionConfig:
    """The settings that kustomize or kpt passes to `kagent-render krm` as `functionConfig`.

    Either `render_config` holds a RenderConfig as YAML, or `root` names a project directory.
    """

    render_config: bytes | None
    root: str = ""
    strict: bool = False


def read_function_config(config: Item | None) -> FunctionConfig:
    """Parse `functionConfig`. Raises FunctionConfigError if it is invalid."""
    value: Any = config.value if config is not None else None
    kind = value.get("kind") if isinstance(value, dict) else None
    if config is None or kind not in (CONFIG_KIND, ROOT_KIND):
        raise FunctionConfigError(
            f"`functionConfig` must be a `{CONFIG_KIND}` or a `{ROOT_KIND}`",
            f"pass the content of `kagent-render.yaml`, or a `{ROOT_KIND}` with `spec.root`",
        )
    if kind == CONFIG_KIND:
        return FunctionConfig(serialize_item(config))
    if value.get("apiVersion") != CONFIG_API_VERSION:
        raise FunctionConfigError(
            "`functionConfig` has an unsupported `apiVersion`",
            f"set `apiVersion: {CONFIG_API_VERSION}`",
        )
    return _parse_root_spec(value.get("spec"))


def _parse_root_spec(spec: object) -> FunctionConfig:
    spec = spec if isinstance(spec, dict) else {}
    for name, value in spec.items():
        expected = _SPEC_FIELDS.get(name)
        if expected is None or not isinstance(value, expected):
            raise FunctionConfigError(
                f"`functionConfig` has an unknown or invalid field in `spec`: `{name[:64]}`",
                "set `spec.root` to a directory and `spec.strict` to true or false",
            )
    if not spec.get("root"):
        raise FunctionConfigError(
            "`functionConfig` is missing `spec.root`",
            "set it to the relative path of the directory that contains `kagent-render.yaml`",
        )
    return FunctionConfig(None, spec["root"], spec.get("strict", False))


@dataclass(frozen=True, slots=True)
class PreparedItems:
    """The objects to add to the ResourceList, keyed by file path, and the diagnostics (`results`)."""

    objects: Mapping[str, Any] = field(default_factory=dict)
    results: list[Result] = field(default_factory=list)


def _prepare_items(resource_list: ResourceList, *, strict: bool, use_cache: bool) -> PreparedItems:
    """Compile the agent manifests in a ResourceList, and return the rendered objects and diagnostics.

    If the list has no agent manifests and `functionConfig` names a project directory, return that
    project's committed output instead.
    """
    config = read_function_config(resource_list.config)
    directory = _resolve_root_directory(config)
    options = RunOptions(
        directory,
        offline=True,
        strict=strict or config.strict,
        use_cache=use_cache,
        ignore_file_modes=True,
    )
    has_manifests = has_agent_manifests(resource_list.items)
    if not has_manifests and config.render_config is not None:
        return PreparedItems()
    try:
        inputs = input_files(resource_list.items)
        prepared = (
            _compile_items(_make_root(config, directory, inputs), options, inputs, config)
            if has_manifests
            else _load_committed(options, config)
        )
    except RenderError as error:
        if type(error) is not RenderError:
            raise  # an unhandled subclass is a bug, and its message may quote the input
        return PreparedItems(results=[error_result(error.message, error.hint)])
    duplicates = find_duplicates(resource_list.items, prepared.objects.values())
    return dataclasses.replace(prepared, results=[*prepared.results, *map(_duplicate_result, duplicates)])


def _duplicate_result(value: Mapping[str, Any]) -> Result:
    ref = ObjectRef(
        value["apiVersion"], value["kind"], value["metadata"]["namespace"], value["metadata"]["name"]
    )
    diagnostic = Diagnostic(
        Reason.DUPLICATE_OBJECT,
        f"{ref.kind} `{ref.namespace}/{ref.name}` appears more than once or inside a List",
        hint="keep at most one copy, as a top-level item",
        object=ref,
    )
    return diagnostic_to_result(diagnostic, {})


def _resolve_root_directory(config: FunctionConfig) -> Path:
    """Return the project directory named in `functionConfig`. It must be within the working directory."""
    path = Path(config.root or ".")
    inside = "\0" not in config.root and not path.is_absolute() and ".." not in path.parts
    try:
        inside = inside and path.resolve().is_relative_to(Path.cwd())
        valid = inside and (not config.root or (path / CONFIG_FILE).is_file())
    except (OSError, RuntimeError):
        valid = False
    if not valid:
        raise FunctionConfigError(
            "`spec.root` must be inside the working directory and contain `kagent-render.yaml`",
            "use a relative path without `..`; in a container, the directory must be mounted",
        )
    return path


def _load_committed(options: RunOptions, config: FunctionConfig) -> PreparedItems:
    generated = generate_objects(options)
    results = [
        diagnostic_to_result(entry, {}, config.root)
        for report in generated.reports
        for entry in report.diagnostics
    ]
    if not generated.status and not generated.objects:
        results.append(
            error_result(
                "the project has no rendered objects",
                "add a pair, or pass manifests in the ResourceList's `items`",
            )
        )
    objects = {
        _output_path(entry.applied, config, entry.path): read_yaml(entry.applied.text)[0].value
        for entry in generated.objects
    }
    return PreparedItems(objects, results)


def _make_root(config: FunctionConfig, directory: Path, inputs: Mapping[str, Item]) -> Root:
    """Build a project whose source manifests are the objects in the input ResourceList."""
    committed: Reader = (
        WorkTree(directory)
        if config.render_config is None
        else MemoryFiles({CONFIG_FILE: config.render_config})
    )
    render_config, diagnostics = read_config(committed)
    if render_config is not None:
        # The items have synthetic file names, which the configured source patterns would not match.
        render_config = dataclasses.replace(render_config, sources=DEFAULT_SOURCES)
    reader = ExplicitFiles(committed, {path: serialize_item(item) for path, item in inputs.items()})
    return Root(
        directory.resolve(),
        "",
        reader,
        committed,
        committed,
        committed,
        None,
        "",
        render_config,
        tuple(diagnostics),
    )


def _compile_items(
    root: Root, options: RunOptions, inputs: Mapping[str, Item], config: FunctionConfig
) -> PreparedItems:
    if root.config is None:
        return PreparedItems(
            results=[diagnostic_to_result(diagnostic, {}, config.root) for diagnostic in root.diagnostics]
        )
    preparation = prepare_root(root, root.config, options, no_progress)
    with translate_output_errors(root), open_output(root, root.config.output) as output:
        run = plan_and_compare(root, root.config, options, preparation, output)
    verified = _lock_diagnostics(run) if config.render_config is None else ()
    diagnostics = deduplicate([*root.diagnostics, *run.diagnostics, *verified])
    results = [diagnostic_to_result(diagnostic, inputs, config.root) for diagnostic in diagnostics]
    if any(diagnostic.is_error for diagnostic in diagnostics):
        return PreparedItems(results=results)
    return PreparedItems(dict(_rendered_objects(run, config)), results)


def _lock_diagnostics(run: RootRun) -> Iterable[Diagnostic]:
    """Yield a diagnostic for each difference between a compiled agent and its committed output.

    The output of other agents is ignored, because the ResourceList may hold only part of the project.
    """
    yield from (diagnostic for pair in run.drift.by_pair.values() for diagnostic in pair)
    yield from (diagnostic for agent in run.agent_drift.by_agent.values() for diagnostic in agent)


def _rendered_objects(run: RootRun, config: FunctionConfig) -> Iterable[tuple[str, Any]]:
    for applied in run.planned.plan.applied:
        path = _output_path(applied, config, f"{run.config.output}/{applied.path}")
        yield path, read_yaml(applied.text)[0].value


def _output_path(applied: AppliedObject, config: FunctionConfig, path: str) -> str:
    """Return the path to which a tool such as kpt should write a rendered object.

    ConfigMaps go in `configmaps/`. In the output directory, `kagent-render check` would report them as
    unexpected files, because `render` leaves it to kustomize to generate them.
    """
    if applied.kind == CONFIG_MAP:
        path = f"{CONFIG_MAP_DIRECTORY}/{applied.pair.namespace}/{applied.name}.yaml"
    return (Path(config.root) / path).as_posix()


def input_files(items: Sequence[Item]) -> dict[str, Item]:
    """Return the ResourceList objects that the compiler may need, keyed by a generated file name.

    The compiler reads only files, so each object is named after its position, as in `items/000001.yaml`.
    """
    return {
        f"items/{number:06}.yaml": item for number, item in enumerate(items, 1) if _may_be_input(item.value)
    }


def has_agent_manifests(items: Iterable[Item]) -> bool:
    """Return whether a ResourceList contains an agent manifest, such as a Harness or AgentTemplate.

    The KRM function's configuration object, which kustomize may add to the list, does not count.
    """
    return any(_contains_agent_manifest(item.value) for item in items)


def serialize_item(item: Item) -> bytes:
    """Serialize a ResourceList item without the bookkeeping annotations that kustomize or kpt added."""
    return dump_node(without_entries(item.node, ("metadata", "annotations"), is_orchestrator_annotation))


def merge_objects(items: Sequence[Item], objects: Mapping[str, Any]) -> list[Item]:
    """Return a ResourceList's `items` with the rendered `objects` added.

    An object replaces the item with the same API group, kind, namespace and name, or else is appended.
    """
    pending = {_identity(value): (path, value) for path, value in objects.items()}
    result = []
    for item in items:
        _, value = pending.pop(_identity(item.value), ("", None))
        result.append(_replace_item(item, value) if value is not None else item)
    return [
        *result,
        *(make_item(with_annotations(value, path_annotations(path))) for path, value in pending.values()),
    ]


def find_duplicates(items: Sequence[Item], objects: Iterable[Any]) -> list[Any]:
    """Return the rendered objects that already appear in the input more than once, or inside a `List`.

    `merge_objects` can replace only a single top-level copy, so these would end up duplicated.
    """
    top_level = Counter(_identity(item.value) for item in items)
    listed = {_identity(value) for item in items for value in _walk_list_items(item.value)}
    return [value for value in objects if top_level[_identity(value)] > 1 or _identity(value) in listed]


def _walk_list_items(value: object) -> Iterator[Any]:
    items = value.get("items") if isinstance(value, dict) and _identity(value)[1].endswith("List") else None
    for item in items if isinstance(items, list) else ():
        yield item
        yield from _walk_list_items(item)


def _replace_item(item: Item, value: dict[str, Any]) -> Item:
    """Replace a ResourceList item's content, but keep the annotations that kustomize or kpt added."""
    if without_orchestrator_annotations(item.value) == value:
        return item
    return make_item(with_annotations(value, orchestrator_annotations(item.value)))


def _contains_agent_manifest(value: object) -> bool:
    return any(_is_agent_kind(*_identity(item)[:2]) for item in (value, *_walk_list_items(value)))


def _is_agent_kind(group: str, kind: str) -> bool:
    return group in _AGENT_GROUPS and kind not in (CONFIG_KIND, ROOT_KIND)


def _may_be_input(value: object) -> bool:
    group, kind, *_ = _identity(value)
    return _is_agent_kind(group, kind) or (group, kind) in SUPPORTING_KINDS or kind.endswith("List")


def _identity(value: object) -> tuple[str, str, str, str]:
    """Return the group, kind, namespace and name, with "" for any that is missing or not a string."""
    value = value if isinstance(value, dict) else {}
    metadata = value.get("metadata")
    metadata = metadata if isinstance(metadata, dict) else {}
    texts = (
        text if isinstance(text, str) else ""
        for text in (
            value.get("apiVersion"),
            value.get("kind"),
            metadata.get("namespace"),
            metadata.get("name"),
        )
    )
    version, kind, namespace, name = texts
    return version.rpartition("/")[0], kind, namespace, name
