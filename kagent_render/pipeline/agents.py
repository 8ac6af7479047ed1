"""Build the files of AgentTemplates and kagent 0.x agents, and compare them with their committed locks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.values import value_class
from kagent_render.compiler.agent import AgentFiles, LockDifference, SealedLock
from kagent_render.compiler.controller.v0.model import V0Agent
from kagent_render.compiler.lock.inputs import CompiledPair
from kagent_render.compiler.output.plan import Files, pair_files
from kagent_render.compiler.output.skills import SkillCopier
from kagent_render.compiler.prepare import record_revision
from kagent_render.compiler.skills import artifact_fields
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.credentials import find_key, is_opaque_key
from kagent_render.manifests.objects import walk_fields, walk_strings
from kagent_render.manifests.paths import LOCK, NAME_PATTERN, object_name
from kagent_render.manifests.source_identity import source_identity
from kagent_render.pipeline.cache import RenderCache, decode_pair, encode_pair
from kagent_render.pipeline.preparation import Preparation

if TYPE_CHECKING:
    from kagent_render.compiler.lock.model import Lock

_MAX_OBJECT_BYTES: Final = 1_048_576
"""The size limit for a rendered object. etcd allows 1.5 MiB, including status and managed fields."""


@value_class
class RenderContext:
    """What the agents of a project share. `names` counts the uses of each Kubernetes name, by namespace."""

    preparation: Preparation
    config: RenderConfig
    cache: RenderCache
    cache_key: str
    names: Counter[tuple[str, str]]
    copier: SkillCopier


@value_class
class TemplateAgent:
    """An AgentTemplate with its Harness, as an `Agent`."""

    compiled: CompiledPair
    context: RenderContext

    def _record(self) -> SealedLock:
        preparation = self.context.preparation
        return record_revision(self.compiled, preparation.digested.digests, preparation.policy)

    def build_lock(self) -> Lock:
        """Return the lock that `files` writes."""
        return self._record()[0]

    def files(self) -> AgentFiles | list[Diagnostic]:
        """Build the lock, the ActorTemplates and the skills' copies, or return the errors that prevent it."""
        compiled, context, pair = self.compiled, self.context, self.compiled.pair
        key = context.cache_key + compiled.fingerprint
        if (cached := context.cache.get(key)) is not None:
            revision, files = decode_pair(cached)
        else:
            lock, document = self._record()
            if errors := _check_keys(lock, document, pair, context.preparation):
                return errors
            manifests = {path: manifest.built.content for path, manifest in compiled.manifests.items()}
            revision = lock.revision
            skills = [skill.file for artifact in lock.artifacts for skill in artifact.skills if skill.file]
            files = pair_files(dump_yaml(document).encode(), manifests, skills)
            context.cache.put(key, encode_pair(revision, files))
        if not context.config.locks_only:
            problems = check_objects(pair, compiled.nodes[0].template.document, files, context.names)
            if errors := [problem.with_pair(pair) for problem in problems]:
                return errors
        # Copies are large and many agents share them, so they stay out of the agent's cache entry.
        copies = context.copier.copy_skills(compiled)
        if copies.errors:
            return [error.with_pair(pair) for error in copies.errors]
        return AgentFiles(revision, files | copies.files, [error.with_pair(pair) for error in copies.missing])

    def explain(self, old_lock: bytes, path: str) -> LockDifference:
        """Compare the agent with its committed lock, which is at `path` in the project."""
        check_artifacts = partial(_check_artifact_digests, self.compiled)
        return _compare_locks(self.compiled.pair, old_lock, path, self._record(), check_artifacts)


@value_class
class ControllerAgent:
    """A kagent 0.x agent, as an `Agent`."""

    compiled: V0Agent
    preparation: Preparation

    def _record(self) -> SealedLock:
        from kagent_render.compiler.controller.v0.lock import pin_agent  # slow to import
        from kagent_render.compiler.lock.io import seal_with_document

        return seal_with_document(pin_agent(self.compiled))

    def build_lock(self) -> Lock:
        """Return the lock that `files` writes."""
        return self._record()[0]

    def files(self) -> AgentFiles | list[Diagnostic]:
        """Build the lock, which is the agent's only file, or return the errors that prevent it."""
        lock, document = self._record()
        errors = _check_keys(lock, document, self.compiled.pair, self.preparation)
        return errors or AgentFiles(lock.revision, {LOCK: dump_yaml(document).encode()})

    def explain(self, old_lock: bytes, path: str) -> LockDifference:
        """Compare the agent with its committed lock, which is at `path` in the project."""
        return _compare_locks(self.compiled.pair, old_lock, path, self._record(), lambda _old, _new: ())


def _compare_locks(
    pair: PairRef,
    old_lock: bytes,
    path: str,
    sealed: SealedLock,
    check_artifacts: Callable[[Lock, Lock], Iterable[Diagnostic]],
) -> LockDifference:
    # The parsers are imported only when a lock differs, which keeps a passing `check` fast.
    from kagent_render.compiler.lock.io import LockProblem, LockProblemKind, dump_lock, read_lock
    from kagent_render.compiler.lock.staleness import find_causes

    new, document = sealed
    old = read_lock(old_lock, path)
    readable = old.lock if isinstance(old, LockProblem) else old
    mismatches = list(check_artifacts(readable, new)) if readable else []
    if isinstance(old, LockProblem):
        errors = [*mismatches, old.diagnostic.with_pair(pair)]
        return LockDifference(
            errors=errors, blocking=errors if old.kind is LockProblemKind.NEWER_SCHEMA else mismatches
        )
    if mismatches:
        return LockDifference(errors=mismatches, blocking=mismatches)
    if old.schema.version == new.schema.version and dump_lock(replace(old, schema=new.schema)) == dump_yaml(
        document
    ):
        return LockDifference(is_equivalent=True)
    return LockDifference(list(find_causes(old, new)))


def _check_artifact_digests(compiled: CompiledPair, old: Lock, new: Lock) -> Iterator[Diagnostic]:
    """Report artifacts whose digest differs from the old lock's, although their source is unchanged."""
    from kagent_render.compiler.lock.staleness import changed_artifacts

    for change in changed_artifacts(old, new):
        from kagent_render.pipeline.fetch import digest_mismatch_error  # slow to import and rarely needed

        artifact = change.artifact
        template, field, source = next(
            (node.template, field, source)
            for node in compiled.nodes
            for field, source in artifact_fields(node.template)
            if source_identity(source) == artifact.source
        )
        if source.is_in_tree:  # Its files are meant to be edited, which only makes the lock stale.
            continue
        pins = compiled.resolved[template.key].artifacts
        origins = {pin.tree_digest: pin.location for identity, pin in pins if identity == artifact.source}
        origin = origins.get(artifact.tree_digest, "")
        failure = digest_mismatch_error(source, change.expected, change.actual, origin, change.skill)
        diagnostic = template.document.diagnostic(failure.reason, field, failure.message, hint=failure.hint)
        yield diagnostic.with_pair(compiled.pair)


# The locks of a project repeat most of their strings.
_find_key = lru_cache(maxsize=1024)(find_key)


def _check_keys(
    lock: Lock, document: dict[str, Any], pair: PairRef, preparation: Preparation
) -> list[Diagnostic]:
    """Report the manifest fields from which an API key would be copied into a lock."""
    texts = set(walk_strings(document))
    for member in lock.agents:
        for server in member.servers:
            texts.update(server.tools)  # `walk_strings` skips the keys of a mapping.
    keys = set(filter(None, map(_find_key, texts)))
    for credential in lock.credentials:
        keys.update(filter(is_opaque_key, (credential.name, credential.key)))
    documents = preparation.documents if keys else ()
    places: list[tuple[Document, FieldPath]] = []
    for manifest in documents:
        for at, text in walk_fields(manifest.value):
            if any(key in text for key in keys):
                places.append((manifest, at))
    # A prompt template can join a key from several fields.
    if keys and not places:
        places += ((manifest, ("spec",)) for manifest in documents if manifest.ref.name == pair.template)
    message = "the value looks like an API key, so it is not written to the lock"
    hint = "keep the key in a Secret and refer to it by name; revoke it if it was committed"
    return [
        manifest.diagnostic(Reason.CREDENTIAL_LITERAL, at, message, hint=hint, sensitive=True).with_pair(pair)
        for manifest, at in places
    ]


def check_objects(
    pair: PairRef, root_template: Document, files: Files, names: Counter[tuple[str, str]]
) -> Iterator[Diagnostic]:
    """Report objects that are too large or have an invalid name. `names` counts the uses of each name."""
    report = partial(root_template.diagnostic, field=("metadata", "name"))
    name = object_name(pair)
    if names[pair.namespace, name] > 1 or not NAME_PATTERN.fullmatch(name):
        message = f"the Kubernetes name generated for this agent, `{name}`, is too long or not unique"
        yield report(Reason.NAME_INVALID, message=message, hint="rename the agent or its Harness")
    if (size := max(map(len, files.values()))) > _MAX_OBJECT_BYTES:
        yield report(
            Reason.REVISION_TOO_LARGE,
            message=f"a file rendered for this agent has {size:,} bytes; the limit is {_MAX_OBJECT_BYTES:,}",
            hint="shorten the prompts, or run some of the sub-agents as separate agents",
        )
