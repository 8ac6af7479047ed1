"""What a function is told: RenderConfig itself, or the root whose RenderConfig and locks count.

Prepares the items of a ResourceList, by themselves or against the locks of a committed root.

Which items are input, and how ActorTemplates take their places among the items.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from kagent_render.api.renderconfig import read_config
from kagent_render.diagnostics.model import Diagnostic, ObjectRef, deduplicate
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.formats.yaml_reader import read_yaml
from kagent_render.fs import ExplicitFiles, MemoryFiles
from kagent_render.gitops.generate import generate_objects
from kagent_render.gitops.resource_list import (
    Item,
    Result,
    diagnostic_to_result,
    dump_node,
    error_result,
    is_orchestrator_annotation,
    make_item,
    orchestrator_annotations,
    path_annotations,
    with_annotations,
    without_entries,
    without_orchestrator_annotations,
)
from kagent_render.output.plan import CONFIG_MAP
from kagent_render.pipeline.check import plan_and_compare, prepare_root
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.roots import Root, open_output, translate_output_errors
from kagent_render.source.config import CONFIG_API_VERSION, CONFIG_FILE, CONFIG_KIND
from kagent_render.source.globs import DEFAULT_SOURCES
from kagent_render.source.objects import PRIMARY_KINDS, SUPPORTING_KINDS
from kagent_render.source.readers import WorkTree

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.fs import Reader
    from kagent_render.gitops.resource_list import ResourceList
    from kagent_render.output.plan import AppliedObject
    from kagent_render.pipeline.check import RootRun


_SPEC_FIELDS: Final = {"root": str, "strict": bool}

CONFIG_MAP_DIRECTORY: Final = "configmaps"
"""The folder of a root for ConfigMaps that carry pairs, where an orchestrator writes them to disk."""

ROOT_KIND: Final = "KagentRender"
"""The kind of a functionConfig that names a committed root."""

_AGENT_GROUPS: Final = frozenset(group for group, _ in PRIMARY_KINDS)


class FunctionConfigError(Exception):
    """A functionConfig that says nothing that can be done; the hint is an action."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message)
        self.hint = hint


@dataclass(frozen=True, slots=True)
class FunctionConfig:
    """`render_config` is the text of a RenderConfig, None where a committed `root` has one."""

    render_config: bytes | None
    root: str = ""
    strict: bool = False


def read_function_config(config: Item | None) -> FunctionConfig:
    """The configuration of one call; raises FunctionConfigError."""
    value: Any = config.value if config is not None else None
    kind = value.get("kind") if isinstance(value, dict) else None
    if config is None or kind not in (CONFIG_KIND, ROOT_KIND):
        raise FunctionConfigError(
            f"`functionConfig` is neither a `{CONFIG_KIND}` nor a `{ROOT_KIND}`",
            f"pass a `{CONFIG_KIND}` as `kagent-render.yaml` holds it, or a `{ROOT_KIND}` with `spec.root`",
        )
    if kind == CONFIG_KIND:
        return FunctionConfig(serialize_item(config))
    if value.get("apiVersion") != CONFIG_API_VERSION:
        raise FunctionConfigError(
            f"`functionConfig` is a `{ROOT_KIND}` of another version",
            f"set `apiVersion: {CONFIG_API_VERSION}`",
        )
    return _parse_root_spec(value.get("spec"))


def _parse_root_spec(spec: object) -> FunctionConfig:
    spec = spec if isinstance(spec, dict) else {}
    for name, value in spec.items():
        expected = _SPEC_FIELDS.get(name)
        if expected is None or not isinstance(value, expected):
            raise FunctionConfigError(
                f"`functionConfig` has a field in `spec` that is unknown, or not of its type: `{name[:64]}`",
                "set `spec.root` to a folder, and `spec.strict` to true or false",
            )
    if not spec.get("root"):
        raise FunctionConfigError(
            "`functionConfig` names no `spec.root`",
            "set it to the folder with `kagent-render.yaml`, relative to where the function runs",
        )
    return FunctionConfig(None, spec["root"], spec.get("strict", False))


@dataclass(frozen=True, slots=True)
class PreparedItems:
    """The objects to apply by a file for each, and what was found; none where that holds an error."""

    objects: Mapping[str, Any] = field(default_factory=dict)
    results: list[Result] = field(default_factory=list)


def prepare_items(resource_list: ResourceList, *, strict: bool, cached: bool) -> PreparedItems:
    """What a function adds to the items; raises FunctionConfigError.

    Without items of our kinds it generates what the committed root holds.
    """
    config = read_function_config(resource_list.config)
    directory = _resolve_root_directory(config)
    settings = RunOptions(
        directory,
        offline=True,
        strict=strict or config.strict,
        use_cache=cached,
        ignore_file_modes=True,
    )
    has_manifests = has_agent_manifests(resource_list.items)
    if not has_manifests and config.render_config is not None:
        return PreparedItems()
    try:
        inputs = input_files(resource_list.items)
        prepared = (
            _compile_items(_make_root(config, directory, inputs), settings, inputs, config)
            if has_manifests
            else _load_committed(settings, config)
        )
    except RenderError as error:
        return PreparedItems(results=[error_result(error.message, error.hint)])
    duplicates = find_duplicates(resource_list.items, prepared.objects.values())
    return dataclasses.replace(prepared, results=[*prepared.results, *map(_duplicate_result, duplicates)])


def _duplicate_result(value: Mapping[str, Any]) -> Result:
    """The result for an object of which one would be replaced, and another applied as it came."""
    ref = ObjectRef(
        value["apiVersion"], value["kind"], value["metadata"]["namespace"], value["metadata"]["name"]
    )
    diagnostic = Diagnostic(
        Reason.DUPLICATE_OBJECT,
        f"{ref.kind} `{ref.namespace}/{ref.name}` is in a List or more than once among the items",
        hint="remove all but one of them, and leave that in no List",
        object=ref,
    )
    return diagnostic_to_result(diagnostic, {})


def _resolve_root_directory(config: FunctionConfig) -> Path:
    """The folder of the root, which is below the working directory, links included."""
    path = Path(config.root or ".")
    inside = "\0" not in config.root and not path.is_absolute() and ".." not in path.parts
    try:
        inside = inside and path.resolve().is_relative_to(Path.cwd())
        valid = inside and (not config.root or (path / CONFIG_FILE).is_file())
    except (OSError, RuntimeError):
        valid = False
    if not valid:
        raise FunctionConfigError(
            "`spec.root` of `functionConfig` is no folder with a `kagent-render.yaml` below where this runs",
            "write a relative path without `..`; a container sees only what is mounted",
        )
    return path


def _load_committed(settings: RunOptions, config: FunctionConfig) -> PreparedItems:
    """The committed manifests of the root, once all of it was verified."""
    generated = generate_objects(settings)
    results = [
        diagnostic_to_result(entry, {}, config.root)
        for report in generated.reports
        for entry in report.diagnostics
    ]
    if not generated.status and not generated.objects:
        results.append(
            error_result("the root gives no object", "name a root with pairs, or pass manifests as items")
        )
    objects = {
        _output_path(entry.applied, config, entry.path): read_yaml(entry.applied.text)[0].value
        for entry in generated.objects
    }
    return PreparedItems(objects, results)


def _make_root(config: FunctionConfig, directory: Path, inputs: Mapping[str, Item]) -> Root:
    """The items as the sources of a root, on disk or of its configuration alone."""
    committed: Reader = (
        WorkTree(directory)
        if config.render_config is None
        else MemoryFiles({CONFIG_FILE: config.render_config})
    )
    render_config, diagnostics = read_config(committed)
    if render_config is not None:
        # The items are the sources: what they are called in this program is for no pattern to choose from.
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
    root: Root, settings: RunOptions, inputs: Mapping[str, Item], config: FunctionConfig
) -> PreparedItems:
    if root.config is None:
        return PreparedItems(
            results=[diagnostic_to_result(diagnostic, {}, config.root) for diagnostic in root.diagnostics]
        )
    progress = no_progress
    preparation = prepare_root(root, root.config, settings, progress)
    with translate_output_errors(root), open_output(root, root.config.output) as output:
        run = plan_and_compare(root, root.config, settings, preparation, output)
    verified = _lock_diagnostics(run) if config.render_config is None else ()
    diagnostics = deduplicate([*root.diagnostics, *run.diagnostics, *verified])
    results = [diagnostic_to_result(diagnostic, inputs, config.root) for diagnostic in diagnostics]
    if any(diagnostic.is_error for diagnostic in diagnostics):
        return PreparedItems(results=results)
    return PreparedItems(dict(_rendered_objects(run, config)), results)


def _lock_diagnostics(run: RootRun) -> Iterable[Diagnostic]:
    """What the committed locks say of the items; pairs that no item asks for are not missed."""
    yield from (diagnostic for pair in run.drift.by_pair.values() for diagnostic in pair)
    yield from (diagnostic for agent in run.agent_drift.by_agent.values() for diagnostic in agent)


def _rendered_objects(run: RootRun, config: FunctionConfig) -> Iterable[tuple[str, Any]]:
    for applied in run.planned.plan.applied:
        path = _output_path(applied, config, f"{run.config.output}/{applied.path}")
        yield path, read_yaml(applied.text)[0].value


def _output_path(applied: AppliedObject, config: FunctionConfig, path: str) -> str:
    """Where an orchestrator that writes items to disk puts an object.

    A ConfigMap has no file of its own, and in the output folder it would be one that nobody knows.
    """
    if applied.kind == CONFIG_MAP:
        path = f"{CONFIG_MAP_DIRECTORY}/{applied.pair.namespace}/{applied.name}.yaml"
    return (Path(config.root) / path).as_posix()


def input_files(items: Sequence[Item]) -> dict[str, Item]:
    """The items that may be input, by the path of a file that each is alone in."""
    return {
        f"items/{number:06}.yaml": item for number, item in enumerate(items, 1) if _may_be_input(item.value)
    }


def has_agent_manifests(items: Iterable[Item]) -> bool:
    """Whether anything is among the items that a pair or a PlatformAgent could come from.

    The configuration of a function is not; kustomize gives it to a generator as its only item.
    """
    return any(_contains_agent_manifest(item.value) for item in items)


def serialize_item(item: Item) -> bytes:
    """An item as the file that it came from holds it, without its orchestrator's annotations."""
    return dump_node(without_entries(item.node, ("metadata", "annotations"), is_orchestrator_annotation))


def merge_objects(items: Sequence[Item], objects: Mapping[str, Any]) -> list[Item]:
    """The items in their order; the `objects`, by path, in the places of their predecessors or at the end.

    One that was among the items keeps what its orchestrator noted.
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
    """Those objects that would be twice among the items: two items are one, or one is in a List."""
    top_level = Counter(_identity(item.value) for item in items)
    listed = {_identity(value) for item in items for value in _walk_list_items(item.value)}
    return [value for value in objects if top_level[_identity(value)] > 1 or _identity(value) in listed]


def _walk_list_items(value: object) -> Iterator[Any]:
    """What is in a List, and in the Lists in that."""
    items = value.get("items") if isinstance(value, dict) and _identity(value)[1].endswith("List") else None
    for item in items if isinstance(items, list) else ():
        yield item
        yield from _walk_list_items(item)


def _replace_item(item: Item, value: dict[str, Any]) -> Item:
    """The object in place of an item; the item itself where it says the same."""
    if without_orchestrator_annotations(item.value) == value:
        return item
    return make_item(with_annotations(value, orchestrator_annotations(item.value)))


def _contains_agent_manifest(value: object) -> bool:
    """Whether an object is ours, or a List with one that is."""
    return any(_is_agent_kind(*_identity(item)[:2]) for item in (value, *_walk_list_items(value)))


def _is_agent_kind(group: str, kind: str) -> bool:
    return group in _AGENT_GROUPS and kind not in (CONFIG_KIND, ROOT_KIND)


def _may_be_input(value: object) -> bool:
    group, kind, *_ = _identity(value)
    return _is_agent_kind(group, kind) or (group, kind) in SUPPORTING_KINDS or kind.endswith("List")


def _identity(value: object) -> tuple[str, str, str, str]:
    """Group, kind, namespace and name; empty where they are absent or not text."""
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


def run_function(resource_list: ResourceList, *, strict: bool, cached: bool) -> tuple[bytes, list[Result]]:
    """The ResourceList to print, and the results in it."""

    from kagent_render.gitops.resource_list import error_result

    try:
        prepared = prepare_items(resource_list, strict=strict, cached=cached)
    except FunctionConfigError as error:
        results = [error_result(str(error), error.hint)]
        return resource_list.dump(resource_list.items, results), results
    failed = any(result["severity"] == "error" for result in prepared.results)
    items = list(resource_list.items) if failed else merge_objects(resource_list.items, prepared.objects)
    return resource_list.dump(items, prepared.results), prepared.results
