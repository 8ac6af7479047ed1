"""Build an unsigned in-toto statement with SLSA v1 provenance for verified output.

The statement has no timestamps, host names or absolute paths, so the same commit and release always produce
the same bytes.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import posixpath
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import quote

from kagent_render import __version__
from kagent_render.agentplugin.model import CompiledAgent
from kagent_render.api.hub import GitSource, OciSource, S3Source
from kagent_render.api.source_identity import parse_identity
from kagent_render.errors import RenderError
from kagent_render.fs import CONFIG_FILE, ReadError
from kagent_render.git.repository import RepositoryError, head_commit
from kagent_render.lock.inputs import CompiledPair
from kagent_render.net import redact_url
from kagent_render.pipeline.check import RootRun
from kagent_render.pipeline.options import RunOptions
from kagent_render.pipeline.records import find_record_files
from kagent_render.pipeline.roots import Root, open_existing_roots
from kagent_render.source.discovery import list_source_files
from kagent_render.source.readers import GitRevision

STATEMENT_TYPE: Final = "https://in-toto.io/Statement/v1"
PREDICATE_TYPE: Final = "https://slsa.dev/provenance/v1"
BUILD_TYPE: Final = "https://render.kagent.dev/buildtypes/render/v1"
"""The SLSA `buildType` in provenance statements. See docs/guides/ci.md for its parameters."""

DEFAULT_BUILDER: Final = "https://render.kagent.dev/kagent-render"

TREE_DIGEST: Final = "kagentTreeSha256"
"""The algorithm name under which the provenance statement lists the digest of an artifact's files."""

_WITHHELD = (("withheld", "the file contains a Secret, and a digest would help to guess its values"),)
_RETAINED = (("retained", "copied from earlier output; not derived from these sources"),)

_SHA256 = "sha256:"


@dataclass(frozen=True, slots=True)
class ResourceDescriptor:
    """A file, image or artifact as listed in an in-toto provenance statement.

    `digests` holds (algorithm name, hex digest) tuples.
    """

    name: str = ""
    uri: str = ""
    digests: tuple[tuple[str, str], ...] = ()
    notes: tuple[tuple[str, str], ...] = ()

    def to_json(self) -> dict[str, Any]:
        """Return the descriptor as JSON data, omitting empty fields."""
        fields = {
            "name": self.name,
            "uri": self.uri,
            "digest": dict(self.digests),
            "annotations": dict(self.notes),
        }
        return {key: value for key, value in fields.items() if value}


def build_statement(runs: Sequence[RootRun], options: RunOptions, builder: str | None) -> str:
    """Return an in-toto provenance statement for the rendered files, as JSON.

    `runs` holds one compilation result per project. The caller must already have verified that each project's
    output is up to date.

    Raises:
        RenderError: The roots have no output.
    """
    subjects = [
        _describe_content(run.root, f"{run.config.output}/{path}", content)
        for run in runs
        for path, content in run.planned.plan.files.items()
        if path not in run.planned.plan.retained
    ]
    if not subjects:
        raise RenderError(
            "there are no rendered files to list in the provenance statement",
            "add a pair and run `kagent-render render`",
        )
    dependencies = [resource for run in runs for resource in _root_dependencies(run)]
    commit = _find_source_commit(runs, options)
    source = [ResourceDescriptor("source", digests=(("gitCommit", commit),))] if commit else []
    document = {
        "_type": STATEMENT_TYPE,
        "subject": _descriptors_to_json(subjects),
        "predicateType": PREDICATE_TYPE,
        "predicate": {
            "buildDefinition": {
                "buildType": BUILD_TYPE,
                "externalParameters": {"roots": [_root_parameters(run) for run in runs]},
                "resolvedDependencies": [*_descriptors_to_json(source), *_descriptors_to_json(dependencies)],
            },
            "runDetails": {
                "builder": {"id": builder or DEFAULT_BUILDER, "version": {"kagent-render": __version__}}
            },
        },
    }
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"


def _root_parameters(run: RootRun) -> dict[str, Any]:
    fields = {
        "path": _root_path(run.root) or ".",
        "config": _describe_file(run.root, CONFIG_FILE).to_json(),
        "output": run.config.output,
        "target": run.config.target,
    }
    return {key: value for key, value in fields.items() if value is not None}


def _descriptors_to_json(resources: Iterable[ResourceDescriptor]) -> list[dict[str, Any]]:
    ordered = sorted(set(resources), key=lambda item: (item.name, item.uri, item.digests, item.notes))
    return [resource.to_json() for resource in ordered]


def _root_dependencies(run: RootRun) -> Iterator[ResourceDescriptor]:
    secret = _find_secret_files(run)
    for path in _input_paths(run):
        yield (
            ResourceDescriptor(_repository_path(run.root, path), notes=_WITHHELD)
            if path in secret
            else _describe_file(run.root, path)
        )
    plan = run.planned.plan
    for path in plan.retained:
        descriptor = _describe_content(run.root, f"{run.config.output}/{path}", plan.manifests[path])
        yield dataclasses.replace(descriptor, notes=_RETAINED)
    for outcome in run.preparation.pairs:
        if outcome.compiled is not None:
            yield from pair_dependencies(outcome.compiled)
    if run.preparation.pairs and run.config.substrate.pause_image:
        yield describe_image(run.config.substrate.pause_image)
    for agent in run.preparation.agents.outcomes:
        if agent.compiled is not None:
            yield from agent_dependencies(agent.compiled)


def _input_paths(run: RootRun) -> list[str]:
    """Return the paths of the root's manifests, capability records and the files that its builds read."""
    documents = {document.path for document in run.preparation.documents}
    records, _ = find_record_files(run.root.files, run.config)
    checkout = run.root.checkout
    built = {path for entry in run.preparation.entrypoints for path in entry.inputs}
    return sorted(
        {*documents, *records, *(it for it in built if checkout.exists(checkout.to_repository(it)))}
    )


def _find_secret_files(run: RootRun) -> set[str]:
    """Return the files that may hold the values of a Secret, whose digests must not be published."""
    paths = {it.path for it in run.preparation.documents if it.ref.kind == "Secret"}
    for entry in run.preparation.entrypoints:
        if any(it.ref.kind == "Secret" for it in entry.documents):
            # The values may also come from a patch, a generator's files or a chart's values.
            paths |= entry.inputs - {it.path for it in entry.documents}
    return paths


def _describe_file(root: Root, path: str) -> ResourceDescriptor:
    return _describe_content(root, path, root.checkout.read_source(path))


def _describe_content(root: Root, path: str, content: bytes) -> ResourceDescriptor:
    return ResourceDescriptor(
        _repository_path(root, path), digests=(("sha256", hashlib.sha256(content).hexdigest()),)
    )


def _repository_path(root: Root, path: str) -> str:
    return posixpath.normpath(posixpath.join(_root_path(root), path))


def _root_path(root: Root) -> str:
    """Return a project's path relative to its repository or, outside Git, to the PATH argument."""
    if root.repository is not None:
        return root.repo_path
    return "" if root.prefix.startswith("..") else root.prefix


def _find_source_commit(runs: Sequence[RootRun], options: RunOptions) -> str | None:
    """Return the commit that was verified, or None if any input or output has uncommitted changes."""
    repository = runs[0].root.repository
    if repository is None or options.stdin is not None:
        return None
    try:
        if options.revision is not None:
            return GitRevision(repository, options.revision).commit
        commit = head_commit(repository)
        if commit is None:
            return None
        at_commit = open_existing_roots(
            dataclasses.replace(options, revision=commit, staged=False), nested=True
        )
        if [root.repo_path for root in at_commit] != [run.root.repo_path for run in runs]:
            return None
        same = all(_is_committed(run, root) for run, root in zip(runs, at_commit, strict=True))
    except (RepositoryError, ReadError):
        return None
    return commit if same else None


def _is_committed(run: RootRun, at_commit: Root) -> bool:
    """Check that a project's input and output files in a commit are exactly those that were verified."""
    commit, files, output = at_commit.files, run.root.files, run.config.output
    planned = {f"{output}/{path}": content for path, content in run.planned.plan.files.items()}
    if any(commit.read(path) != content for path, content in planned.items()):
        return False
    if not all(files.exists(path) for path in commit.files(output, hidden=True).paths):
        return False
    records, _ = find_record_files(commit, run.config)
    listing = list_source_files(commit, run.config)
    if not set(listing.paths) <= set(list_source_files(files, run.config).paths):
        return False
    paths = {CONFIG_FILE, *listing.paths, *listing.kustomizations.paths, *records, *_input_paths(run)}
    committed, verified = at_commit.checkout, run.root.checkout
    # Sources include JSON files that are too large to be manifests.
    names = map(committed.to_repository, paths)
    return all(committed.read(it, sys.maxsize) == verified.read(it, sys.maxsize) for it in names)


def pair_dependencies(compiled: CompiledPair) -> Iterator[ResourceDescriptor]:
    """Yield a provenance entry for each runtime image and artifact that a pair uses."""
    for boundary, _ in compiled.boundaries:
        if boundary.bundle.image:
            yield describe_image(boundary.bundle.image)
    for resolved in compiled.resolved.values():
        for pinned in resolved.artifacts:
            yield describe_artifact(pinned.identity, pinned.tree_digest)


def agent_dependencies(compiled: CompiledAgent) -> Iterator[ResourceDescriptor]:
    """Yield a provenance entry for the image of each AgentPlugin rendered for a PlatformAgent."""
    for plugin in compiled.rendered:
        image = compiled.image_of(plugin)
        if image is not None:
            yield describe_image(plugin.image, image.digest)


def describe_image(reference: str, digest: str = "") -> ResourceDescriptor:
    """Build the provenance entry for an image. `digest` is used if `reference` does not include one."""
    name, _, embedded_digest = reference.partition("@")
    pinned = (embedded_digest or digest).removeprefix(_SHA256)
    return ResourceDescriptor(
        uri=f"oci://{_quote_path(name)}", digests=(("sha256", pinned),) if pinned else ()
    )


def describe_artifact(identity: Mapping[str, object], tree_digest: str) -> ResourceDescriptor:
    """Build the provenance entry for an artifact from the source and content digest in its lock."""
    source = parse_identity(dict(identity))
    tree = (TREE_DIGEST, tree_digest.removeprefix(_SHA256))
    notes = (("path", source.path),) if source.path else ()
    match source.origin:
        case OciSource(reference):
            image = describe_image(reference.rpartition("://")[2])
            return ResourceDescriptor(uri=image.uri, digests=(*image.digests, tree), notes=notes)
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
