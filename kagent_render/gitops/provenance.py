"""An in-toto Statement v1 with SLSA provenance v1 over an output that was verified, unsigned.

It holds no time, no name of a machine and no absolute path, so that whoever verifies the same commit with the
same release writes the same bytes.

The statement of a verification: what was read and compared, as files and digests.

What went into an output besides manifests: artifacts and images, by name and digest.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote

from kagent_render.api.hub import GitSource, OciSource, S3Source
from kagent_render.api.source_identity import parse_identity
from kagent_render.fs import ReadError
from kagent_render.git.repository import RepositoryError, head_commit
from kagent_render.net import redact_url
from kagent_render.pipeline.records import find_record_files
from kagent_render.pipeline.roots import open_existing_roots
from kagent_render.source.config import CONFIG_FILE
from kagent_render.source.discovery import list_source_files

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.agentplugin.model import CompiledAgent
    from kagent_render.fs import Reader
    from kagent_render.lock.inputs import CompiledPair
    from kagent_render.pipeline.check import RootRun
    from kagent_render.pipeline.options import RunOptions
    from kagent_render.pipeline.roots import Root


STATEMENT_TYPE: Final = "https://in-toto.io/Statement/v1"
PREDICATE_TYPE: Final = "https://slsa.dev/provenance/v1"
BUILD_TYPE: Final = "https://render.kagent.dev/buildtypes/render/v1"
"""What the parameters mean: docs/provenance.md."""

DEFAULT_BUILDER: Final = "https://render.kagent.dev/kagent-render"
"""Who built it, unless whoever runs the program says."""

TREE_DIGEST: Final = "kagentTreeSha256"
"""The digest algorithm of an artifact's selected content (DESIGN 8)."""

_WITHHELD = (("withheld", "the file holds a Secret, whose values a digest would let be guessed"),)

_SHA256 = "sha256:"


@dataclass(frozen=True, slots=True)
class ResourceDescriptor:
    """One thing that went in or came out; digests are by algorithm, in hexadecimal digits."""

    name: str = ""
    uri: str = ""
    digests: tuple[tuple[str, str], ...] = ()
    notes: tuple[tuple[str, str], ...] = ()

    def to_json(self) -> dict[str, Any]:
        """The ResourceDescriptor, without what is empty."""
        fields = {
            "name": self.name,
            "uri": self.uri,
            "digest": dict(self.digests),
            "annotations": dict(self.notes),
        }
        return {key: value for key, value in fields.items() if value}


@dataclass(frozen=True, slots=True)
class BuiltRoot:
    """One root: `path` from the top of its repository, and the parameters of its RenderConfig."""

    path: str
    config: ResourceDescriptor
    output: str
    target: str | None
    outputs: tuple[ResourceDescriptor, ...]
    dependencies: tuple[ResourceDescriptor, ...]


def format_statement(
    roots: Sequence[BuiltRoot], version: str, commit: str | None = None, builder: str = DEFAULT_BUILDER
) -> str:
    """The statement as JSON text; `commit` is that which holds all that was read."""
    subjects = [resource for root in roots for resource in root.outputs]
    dependencies = [resource for root in roots for resource in root.dependencies]
    source = [ResourceDescriptor("source", digests=(("gitCommit", commit),))] if commit else []
    document = {
        "_type": STATEMENT_TYPE,
        "subject": _descriptors_to_json(subjects),
        "predicateType": PREDICATE_TYPE,
        "predicate": {
            "buildDefinition": {
                "buildType": BUILD_TYPE,
                "externalParameters": {"roots": [_root_parameters(root) for root in roots]},
                "resolvedDependencies": [*_descriptors_to_json(source), *_descriptors_to_json(dependencies)],
            },
            "runDetails": {"builder": {"id": builder, "version": {"kagent-render": version}}},
        },
    }
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"


def _root_parameters(root: BuiltRoot) -> dict[str, Any]:
    fields = {
        "path": root.path or ".",
        "config": root.config.to_json(),
        "output": root.output,
        "target": root.target,
    }
    return {key: value for key, value in fields.items() if value is not None}


def _descriptors_to_json(resources: Iterable[ResourceDescriptor]) -> list[dict[str, Any]]:
    """Each resource once, sorted by name and URI."""
    ordered = sorted(set(resources), key=lambda item: (item.name, item.uri, item.digests, item.notes))
    return [resource.to_json() for resource in ordered]


def build_statement(runs: Sequence[RootRun], settings: RunOptions, builder: str | None) -> str:
    """The statement over all outputs; every run has found its output current."""
    from kagent_render import __version__

    roots = [_describe_root(run) for run in runs]
    commit = _find_source_commit(runs, settings)
    return format_statement(roots, __version__, commit, builder or DEFAULT_BUILDER)


def _describe_root(run: RootRun) -> BuiltRoot:
    root, config = run.root, run.config
    files = run.planned.plan.files
    return BuiltRoot(
        _root_path(root),
        _describe_file(root, CONFIG_FILE),
        config.output,
        config.target,
        tuple(_describe_content(root, f"{config.output}/{path}", content) for path, content in files.items()),
        tuple(_root_dependencies(run)),
    )


def _root_dependencies(run: RootRun) -> Iterator[ResourceDescriptor]:
    for path in _input_paths(run):
        yield (
            ResourceDescriptor(_repository_path(run.root, path), notes=_WITHHELD)
            if _contains_secret(run, path)
            else _describe_file(run.root, path)
        )
    for outcome in run.preparation.pairs:
        if outcome.compiled is not None:
            yield from pair_dependencies(outcome.compiled)
    if run.preparation.pairs and run.config.substrate.pause_image:
        yield describe_image(run.config.substrate.pause_image)
    for agent in run.preparation.agents.outcomes:
        if agent.compiled is not None:
            yield from agent_dependencies(agent.compiled)


def _input_paths(run: RootRun) -> list[str]:
    """Every file that an object was read from, and the capability records of the root."""
    documents = {document.path for document in run.preparation.documents}
    records, _ = find_record_files(run.root.files, run.config)
    return sorted({*documents, *records})


def _contains_secret(run: RootRun, path: str) -> bool:
    return any(
        document.path == path and document.ref.kind == "Secret" for document in run.preparation.documents
    )


def _describe_file(root: Root, path: str) -> ResourceDescriptor:
    return _describe_content(root, path, root.reader.read(path))


def _describe_content(root: Root, path: str, content: bytes) -> ResourceDescriptor:
    return ResourceDescriptor(
        _repository_path(root, path), digests=(("sha256", hashlib.sha256(content).hexdigest()),)
    )


def _repository_path(root: Root, path: str) -> str:
    """A path from the top of the repository; from the root where there is none."""
    prefix = _root_path(root)
    return f"{prefix}/{path}" if prefix else path


def _root_path(root: Root) -> str:
    """A root from the top of its repository; without one, from PATH where it is below that."""
    if root.repository is not None:
        return root.repo_path
    return "" if root.prefix.startswith("..") else root.prefix


def _find_source_commit(runs: Sequence[RootRun], settings: RunOptions) -> str | None:
    """The commit at which a verification says the same; None where none does."""
    repository = runs[0].root.repository
    if repository is None or settings.stdin is not None:
        return None
    from kagent_render.source.readers import GitRevision

    try:
        if settings.revision is not None:
            return GitRevision(repository, settings.revision).commit
        commit = head_commit(repository)
        if commit is None:
            return None
        at_commit = open_existing_roots(dataclasses.replace(settings, revision=commit, staged=False))
        if [root.repo_path for root in at_commit] != [run.root.repo_path for run in runs]:
            return None
        same = all(_is_committed(run, root.files) for run, root in zip(runs, at_commit, strict=True))
    except (RepositoryError, ReadError):
        return None
    return commit if same else None


def _is_committed(run: RootRun, commit: Reader) -> bool:
    """Whether a commit has the input and the output of a run as they are, and no more of either."""
    files, output = run.root.files, run.config.output
    planned = {f"{output}/{path}": content for path, content in run.planned.plan.files.items()}
    if any(commit.read(path) != content for path, content in planned.items()):
        return False
    if not all(files.exists(path) for path in commit.files(output, hidden=True).paths):
        return False
    sources, local_sources = (
        list_source_files(commit, run.config).paths,
        list_source_files(files, run.config).paths,
    )
    records, _ = find_record_files(commit, run.config)
    inputs = _input_paths(run)
    if not {*sources, *records}.issubset({*local_sources, *inputs}) or not {*sources, *records}.issuperset(
        inputs
    ):
        return False
    return all(commit.read(path) == files.read(path) for path in {CONFIG_FILE, *sources, *records})


def pair_dependencies(compiled: CompiledPair) -> Iterator[ResourceDescriptor]:
    """The image that runs a pair, and the artifacts of all its templates."""
    for boundary, _ in compiled.boundaries:
        yield describe_image(boundary.bundle.image)
    for resolved in compiled.resolved.values():
        for pinned in resolved.artifacts:
            yield describe_artifact(pinned.identity, pinned.tree_digest)


def agent_dependencies(compiled: CompiledAgent) -> Iterator[ResourceDescriptor]:
    """The images of the plugins that a PlatformAgent's Component names."""
    for plugin in compiled.rendered:
        found = compiled.image_of(plugin)
        if found is not None:
            yield describe_image(plugin.image, found.digest)


def describe_image(reference: str, digest: str = "") -> ResourceDescriptor:
    """An image by its reference, and by the digest in it or behind it."""
    name, _, embedded_digest = reference.partition("@")
    pinned = (embedded_digest or digest).removeprefix(_SHA256)
    return ResourceDescriptor(
        uri=f"oci://{_quote_path(name)}", digests=(("sha256", pinned),) if pinned else ()
    )


def describe_artifact(identity: Mapping[str, object], tree_digest: str) -> ResourceDescriptor:
    """An artifact by its source as a lock has it, and by the digests of source and content."""
    source = parse_identity(dict(identity))
    tree = (TREE_DIGEST, tree_digest.removeprefix(_SHA256))
    notes = (("path", source.path),) if source.path else ()
    match source.origin:
        case OciSource(reference):
            found = describe_image(reference.rpartition("://")[2])
            return ResourceDescriptor(uri=found.uri, digests=(*found.digests, tree), notes=notes)
        case GitSource(url, commit):
            uri = f"git+{redact_url(url)}@{commit}"
            return ResourceDescriptor(uri=uri, digests=(("gitCommit", commit), tree), notes=notes)
        case S3Source(bucket, key, version, endpoint, region):
            access = [("endpoint", redact_url(endpoint))] if endpoint else []
            access += [("region", region)] if region else []
            uri = f"s3://{_quote_path(bucket)}/{_quote_path(key)}?versionId={quote(version, safe='')}"
            return ResourceDescriptor(uri=uri, digests=(tree,), notes=(*notes, *access))


def _quote_path(text: str) -> str:
    return quote(text, safe="/:.-_~")
