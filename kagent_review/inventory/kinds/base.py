"""Define the interface of a source, which is anything in a repository that yields Kubernetes objects.

A directory with a `kustomization.yaml` is a source, and so are a Helm release and a plain manifest. Running
kustomize or Helm is slow, so a source has two stages:

1. Before it is built, it offers what is cheap to know: its files, their words, and the objects as they are
   written. From these, `reasons.py` decides whether the source may affect an agent.
2. If it may, `search.py` calls `build` and stores the result. The source then offers the built objects, and a
   `Gap` for each part that could not be built, such as a chart whose download failed.

Sources nest. If a kustomization yields a HelmRelease, that object is the *definition* of another source, and
the kustomization is that source's *parent*. All paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.json import text_digest
from kagent_render.common.values import fingerprint
from kagent_render.manifests.objects import get_field, get_list, walk_strings
from kagent_render.manifests.paths import CONFIG_API_VERSION, CONFIG_KIND, parent_paths
from kagent_render.sources.builds.built import (
    split_stream,
)
from kagent_render.sources.builds.entrypoints import Candidate, Finder
from kagent_render.sources.builds.helm import FetchChart
from kagent_render.sources.builds.secrets import without_comments
from kagent_render.sources.files.checkout import Checkout, resolve_path
from kagent_review.inventory.blobs import (
    Blob,
    Blobs,
    ParsedBlob,
    split_words,
    walk_texts,
)
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.references import Reference
from kagent_review.inventory.needs import Needs
from kagent_review.inventory.units import (
    digest_units,
    normalize,
)

_ORIGIN_FIELDS: Final = ("sourceRef", "kubeConfig", "destination", "ignoreDifferences")
"""The Flux and Argo CD fields that decide what is applied and where, but do not show in the build."""
_AGENT_KEY: Final = re.compile(
    r"systemMessage|toolNames|modelConfig(Ref|Name)?|a2aConfig|remoteM(CP|cp)Servers?|kagent"
)
"""Matches the keys with which Helm values describe an agent, or attach something to one."""
_AGENT_TEXT: Final = re.compile(rf"kagent\.dev/v\d|kagent-tool-server|'({_AGENT_KEY.pattern})':")
"""Matches `kagent.dev/v1alpha2`, the name of kagent's own MCP server, or `'toolNames':` in unparsed text."""
_SECRET_KIND: Final = re.compile(r"""(?m)^[\s{-]{0,4}["']?kind["']?: *["']?Secret\b""")
"""Matches `kind: Secret` in YAML or JSON, unless it is indented as deeply as a reference would be."""
_NAME: Final = re.compile(r"""\bname["']?: *["']?([\w.-]*)""")
"""Captures a name up to its first variable, such as `keys-` in `name: keys-${STAGE}`."""
USE_THE_CLUSTER: Final = "to see what it deploys, run `kagent-render show --cluster`"


@dataclass(frozen=True)
class Gap:
    """Something that may hold an agent or an agent's dependency, and that could not be built.

    Attributes:
        path: The file that defines it.
        inputs: The files that feed it.
        content: Everything that decides what it deploys. If this is equal in two versions, the gap is
            unchanged. It may contain secrets, so it is only ever compared.
        restricts: Whether deleting it can add access, as deleting a values file restores a chart's defaults.
        grants: A digest of each part that defines agents, installs or configures kagent, or names an account
            on an agent's path (see `units.py`). A new digest fails `--fail-on risk`. It is empty if the gap
            only mentions kagent. Digests may depend on secrets, so they are only ever compared.
        source: The source that has the gap, or None for a file that no source reads.
        line: The line of `path` at which it starts.
        hides_no_ability: Whether `show` is complete without it, as it is without one credential.
        listing: If it installs a chart, the entry of `spec.entrypoints` that builds that chart.
    """

    path: str
    reason: Reason
    message: str
    remedy: str
    inputs: frozenset[str]
    content: object = field(repr=False)
    restricts: bool = False
    grants: frozenset[str] = field(default=frozenset(), repr=False)
    source: Source | None = field(default=None, repr=False, compare=False)
    line: int = 1
    hides_no_ability: bool = False
    listing: Mapping[str, object] | None = field(default=None, compare=False)


@dataclass
class Build:
    """The result of building a source.

    Attributes:
        inputs: The files that it read.
        objects: The built objects. If it failed, these are the objects as they are written.
        settings: The parts of the source's definition that decide where the objects come from and go.
        failure: The first of `gaps`, if it is about a whole kustomize build and not about one entry.
        overrides: A chart's values and patches that the build lacks, each with a name. They may restrict it.
        may_hide_agent: Whether one of the objects could be an agent, because its kind is a variable.
    """

    inputs: set[str]
    objects: list[Document] = field(default_factory=list)
    has_succeeded: bool = False
    settings: list[Document] = field(default_factory=list)
    gaps: list[Gap] = field(default_factory=list)
    failure: Gap | None = None
    overrides: dict[str, str] = field(default_factory=dict)
    may_hide_agent: bool = False


@dataclass
class BuildContext:
    """One version of a repository, and the means to build its sources.

    Attributes:
        graph: The objects that are known so far.
        owners: The sources of each object in `graph`.
        candidates: The known kustomize builds, which may deploy ConfigMaps with Flux variables.
    """

    checkout: Checkout
    finder: Finder
    is_skipped: Callable[[str], bool]
    fetch: FetchChart
    blobs: Blobs
    graph: ObjectGraph = field(default_factory=lambda: ObjectGraph(()))
    owners: dict[Document, list[Source]] = field(default_factory=dict)
    candidates: list[Candidate] = field(default_factory=list)
    _files: dict[str, Blob] = field(default_factory=dict)

    def scan(self, path: str) -> Blob:
        """Return the content of a file, which is empty if it cannot be read."""
        if path not in self._files:
            self._files[path] = self.blobs.scan(self.checkout.peek(path))
        return self._files[path]

    def is_built(self, document: Document) -> bool:
        """Return whether an object is the result of a build, as opposed to an input that may still change."""
        return any(owner.is_built for owner in self.owners.get(document, ()))

    def is_elsewhere(self, source: Source, document: Document) -> bool:
        """Return whether an object is deployed only to other clusters than `source` is.

        `clusters/dev` and `clusters/prod` may each have a Flux Kustomization named `flux-system`. One cluster
        cannot have both, so outermost definitions with the same name in different files stand for different
        clusters.
        """
        own = source.chain[0].definition
        for owner in self.owners[document]:
            other = owner.chain[0].definition
            if not (own and other and own.ref == other.ref and own.path != other.path):
                return False
        return True

    def closeness(self, source: Source, document: Document) -> tuple[int, bool, int]:
        """Return a sort key that is highest for the copy of an object that `source` most likely uses.

        If `overlays/dev` and `overlays/prod` both have a ModelConfig `default`, each agent should get its own
        overlay's. We prefer a copy with the same parents, then one that is also built (or also a plain file),
        and then the nearest in the directory tree.
        """
        ranks = []
        for owner in self.owners.get(document, ()):
            shared_parents = len(set(owner.chain) & set(source.chain))
            shared_directories = len(set(parent_paths(owner.path)) & set(parent_paths(source.path)))
            ranks.append((shared_parents, owner.is_plain == source.is_plain, shared_directories))
        return max(ranks, default=(0, False, 0))


class Source:
    """Something that yields Kubernetes objects.

    Attributes:
        label: Names the source in messages, and identifies it in both versions of the repository.
        identity: The label and an opaque key for `options`, by which we notice that a definition changed.
        options: The parsed settings of the build, such as a release's chart, namespace and inline values.
        path: The file that defines it.
        files: The files that it may read, as far as they are known without building it.
        parent: The source that deploys `definition`.
        chain: The outermost source, each source between that one and this one, and finally this one.
        definition: The Flux or Argo CD object, or the kustomization with `helmCharts`, that defines it.
        order: Its index among the sources of an Application. If several define an object, the last one wins.
        result: What `build` returned, once the search has called it.
        matters: Whether the search found that an agent may depend on it. If not, its gaps are ignored.
    """

    is_plain = False
    """Whether nothing in the repository says how the objects are deployed."""
    is_remote = False
    """Whether building needs a download."""
    assumption = ""
    """Why any account may have roles that are not among `objects`, if so."""

    _searched_options: object = None
    """The part of `options` that can show up in the built objects. It becomes the first of `texts`."""

    def __init__(
        self, context: BuildContext, label: str, path: str, parent: Source | None, definition: Document | None
    ) -> None:
        self.context, self.checkout = context, context.checkout
        self.label, self.path, self.parent, self.definition = label, path, parent, definition
        self.chain: tuple[Source, ...] = (*parent.chain, self) if parent else (self,)
        self.identity = label, ""
        self.options: object = None
        self.files: set[str] = set()
        self.order = 0
        self.result: Build | None = None
        self.matters = False

    @property
    def place(self) -> tuple[str, str]:
        """The labels of the outermost source and this one. Two clusters can deploy the same source."""
        return self.chain[0].label, self.label

    @property
    def is_tried(self) -> bool:
        """Whether it was built, or failed to build."""
        return self.result is not None

    @property
    def is_built(self) -> bool:
        """Whether it was built without failing."""
        return self.result is not None and self.result.has_succeeded

    @property
    def inputs(self) -> set[str]:
        """The files that it reads."""
        return self.result.inputs if self.result else self.files

    @property
    def objects(self) -> list[Document]:
        """The built objects or, until there are any, the objects as they are written."""
        return self.result.objects if self.result else self._written

    @property
    def settings(self) -> list[Document]:
        """The parts of `definition` that say where the objects come from and go, once it is built."""
        return self.result.settings if self.result else []

    @property
    def gaps(self) -> list[Gap]:
        """What the build could not read."""
        return self.result.gaps if self.result else []

    @property
    def overrides(self) -> dict[str, str]:
        """The values and patches that a chart was built without, each with a name for messages."""
        return self.result.overrides if self.result else {}

    @cached_property
    def _written(self) -> list[Document]:
        return self._read_written(lambda _: True)

    def _read_written(self, _is_wanted: Callable[[Blob], bool], /) -> list[Document]:
        """Parse the manifests in the wanted files. A chart has none, because templates are not YAML."""
        return []

    def search(self, is_wanted: Callable[[Blob], bool]) -> list[Document]:
        """Return `objects`, but before a build, parse only the files whose text `is_wanted` accepts.

        This only saves time. The result may include other objects, so the caller must still check each one.
        """
        return self.result.objects if self.result else self._read_written(is_wanted)

    @cached_property
    def texts(self) -> list[Blob]:
        """The settings in its definition, and then the content of each of `files`."""
        return [
            ParsedBlob(self._searched_options),
            *map(self.context.scan, sorted(self.files)),
        ]

    @cached_property
    def mentions_kagent(self) -> bool:
        """Whether one of its texts names kagent or kube-agents, if only in a comment."""
        return any(text.mentions_kagent for text in self.texts)

    def deploys_others(self) -> bool:
        """Return whether the objects may include Flux or Argo CD objects that read more files."""
        return False

    def list_definitions(self) -> list[Document]:
        """Return the objects and kustomizations that may define Helm releases."""
        return self.objects

    def list_prerequisites(self) -> list[Source]:
        """Return the sources to build before this one."""
        return []

    def replaces(self, _earlier: Source, /) -> bool:
        """Return whether this source supersedes an earlier one, as a release does once we find its values."""
        return False

    def list_claimed(self) -> set[str]:
        """Return the files that must not also count as plain manifests.

        A patch, for example, looks like an object, but it is applied only as a part of its kustomization.
        """
        return self.inputs

    def list_read(self) -> set[str]:
        """Return the files that need no further review, because their effect shows in `objects` or `gaps`.

        `gaps/files.py` examines every file that no source returns here, such as a manifest that does not
        parse.
        """
        return self.list_claimed() if self.objects else set()

    def list_variables(self) -> set[str]:
        """Return the names of the Flux variables, such as `DOMAIN`, that another source has to supply."""
        return set()

    def list_lookups(self) -> list[Reference]:
        """Return the objects that decide what it builds, such as a repository or a ConfigMap of variables."""
        return []

    def list_gaps(self, _needs: Needs, /) -> list[Gap]:
        """Return `gaps`, each with the `grants` that decide which of its edits are a risk.

        Whether an edit concerns agents depends on all that they need, so call this after the search has
        ended.
        """
        return self.gaps

    def guess_secrets(self, _graph: ObjectGraph, /) -> Iterator[Document]:
        """Yield the Secrets, and the objects that create them, that an unbuilt chart's agents may use."""
        return iter(())

    def build(self) -> Build:
        """Run kustomize or Helm, if that is necessary. A failure becomes a gap."""
        return Build(self.files, self._written, has_succeeded=True)

    def digest_secret(self, secret: Document) -> str:
        """Return a digest that changes with a Secret's values. Never show or store it.

        Parsing drops those values, so we hash the text of each manifest, patch and generator that may supply
        them.
        """
        parts: list[object] = []
        for path in sorted(self.inputs):
            for text in split_stream(self.checkout.peek(path).decode(errors="replace")):
                if _SECRET_KIND.search(text):
                    # A build may add a prefix or a suffix, and a patch without a name may apply to any
                    # Secret.
                    written_names = _NAME.findall(text) or [""]
                    parts += [
                        without_comments(text) for name in written_names if name in (secret.ref.name or "")
                    ]
        for kustomization in self.checkout.documents(secret.path):
            for generator in get_list(kustomization.value, "secretGenerator"):
                if str(get_field(generator, "name")) in (secret.ref.name or ""):
                    parts += [generator, *self.read_named(posixpath.dirname(secret.path), generator)]
        return text_digest(fingerprint(parts))

    def read_named(self, directory: str, value: object) -> Iterator[bytes]:
        """Yield the content of each file that a string in `value` names, as `PATH` or `KEY=PATH`."""
        for text in walk_strings(value):
            path = resolve_path(directory, text.rpartition("=")[2])
            if path and not self.context.is_skipped(path):
                yield self.checkout.peek(path)

    def make_gap(
        self,
        error: Diagnostic,
        content: object,
        inputs: Iterable[str],
        units: Iterable[object] = (),
    ) -> Gap:
        """Return a gap for a part of this source that was not built.

        Args:
            error: What went wrong. Its hint becomes the remedy.
            content: The data in which any change fails `--fail-on widening`.
            inputs: The files that feed the part.
            units: The data in which a new or changed item fails `--fail-on risk`.
        """
        return Gap(
            self.path,
            error.reason,
            error.message,
            error.hint or USE_THE_CLUSTER,
            frozenset([self.path, *inputs]),
            content,
            grants=digest_units(units),
            source=self,
            line=self.definition.position(("kind",)).line if self.definition else 1,
        )

    def _describe_origin(self, **fields: object) -> list[Document]:
        """Return `settings`: a copy of `definition` whose spec has only `_ORIGIN_FIELDS` and `fields`."""
        if self.definition is None or not self.definition.ref.name:
            return []
        metadata = {"name": self.definition.ref.name, "namespace": self.definition.ref.namespace}
        spec = {name: get_field(self.definition.value, "spec", name) for name in _ORIGIN_FIELDS} | fields
        spec = {name: value for name, value in spec.items() if value is not None}
        return [replace(self.definition, value={**self.definition.value, "metadata": metadata, "spec": spec})]


def unsupported(message: str, remedy: str = USE_THE_CLUSTER) -> Diagnostic:
    """Return the error for a part of a source that is valid, but that the review cannot reproduce."""
    return Diagnostic(Reason.BUILD_UNSUPPORTED, message, hint=remedy)


def is_object(document: Document) -> bool:
    """Return whether a YAML mapping is a Kubernetes object, unlike Helm values or our own settings."""
    ref = document.ref
    is_our_config = ref.api_version == CONFIG_API_VERSION and ref.kind == CONFIG_KIND
    return bool(ref.kind and ref.api_version) and not is_our_config


def describes_agents(values: object) -> bool:
    """Return whether Helm values seem to configure an agent, as `helper: {toolNames: [...]}` does."""
    if isinstance(values, dict):
        return any(map(_AGENT_KEY.fullmatch, values)) or describes_agents([*values, *values.values()])
    if isinstance(values, list):
        return any(map(describes_agents, values))
    # A values file with several YAML documents arrives unparsed.
    if isinstance(values, bytes) and describes_agents(normalize(values)):
        return True
    return any(map(_AGENT_TEXT.search, walk_texts(values)))


def names_agents(address: str) -> bool:
    """Return whether an address suggests agents or their tools, as `charts/github-mcp` does.

    One such as `kagent-crds` does not, because CRDs alone run nothing.
    """
    words = split_words(address.replace("kagent-dev", ""))  # That organization also publishes Substrate.
    return "crds" not in words and not words.isdisjoint(("kagent", "agents", "kmcp", "mcp"))
