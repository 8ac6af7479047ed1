"""The vendored store in the repository.

The vendored store: artifacts as plain files in the repository, beside `kagent-render.yaml`.

`.kagent/artifacts/index.yaml` maps the identity of each source to the tree digest of its content, which lies
in `.kagent/artifacts/sha256-<hex>/`. Nothing is believed: content is hashed again on every read.

The index of the vendored store: which tree digest the content of each source has.

Finds the modes that vendored files were committed with where a copy of the repository has lost them.

Argo CD unpacks every file of a repository with one mode unless a plugin says otherwise. The modes are part of
the tree digest, so a guess that gives the promised digest is no guess any more.
"""

from __future__ import annotations

import re
import unicodedata
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from kagent_render.api.source_identity import SourceIdentity, format_source, identity_key, source_key
from kagent_render.artifacts.archive.tree import SizeMeter
from kagent_render.artifacts.errors import ArchiveError, ArtifactError
from kagent_render.artifacts.package import Package, PackageFile, tree_digest
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import ReadError
from kagent_render.net import SizeLimits

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kagent_render.api.hub import ArtifactSource
    from kagent_render.formats.yaml_reader import YAMLDocument
    from kagent_render.fs import Reader


STORE_DIRECTORY: Final = ".kagent/artifacts"
API_VERSION: Final = "render.kagent.dev/v1alpha1"
KIND: Final = "ArtifactIndex"
_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")

_EXECUTABLE_MAGICS: Final = (b"#!", b"\x7fELF")
"""How a file begins that is of use only as a program."""

_MODE_GUESSES: Final[tuple[Callable[[PackageFile], bool], ...]] = (
    lambda file: file.data.startswith(_EXECUTABLE_MAGICS),
    lambda _: False,
    lambda _: True,
)


@dataclass(frozen=True, slots=True)
class VendoredStore:
    """What an index promises, by identity, and the files that have to keep the promise.

    `modes_lost`: whatever put the files here may have reset which of them are programs.
    """

    reader: Reader
    digests: Mapping[str, str]
    modes_lost: bool = False

    def get(self, source: ArtifactSource) -> Package | None:
        """The package at the source's path; None where it is not vendored; raises ArtifactFailure."""
        expected = self.digests.get(source_key(source))
        if expected is None:
            return None
        try:
            package = _read_content(self.reader, content_directory(expected))
        except ArchiveError as refused:
            raise _mismatch_error(source, expected, f"content that {refused.violation.text}") from None
        except ReadError as error:
            raise _mismatch_error(source, expected, str(error)) from None
        found = tree_digest(package)
        if found == expected:
            return package
        restored = restore_modes(package, expected) if self.modes_lost else None
        if restored is None:
            raise _mismatch_error(source, expected, f"`{found}`" if package.files else "no file")
        return restored


def open_store(reader: Reader) -> VendoredStore:
    """The vendored store below a root, empty where it has no index; raises ArtifactFailure."""
    if not reader.exists(INDEX_PATH):
        return VendoredStore(reader, {})
    try:
        entries = parse_index(reader.read(INDEX_PATH))
    except ReadError as error:
        raise ArtifactError(Reason.CONFIG_INVALID, str(error), "restore the file from Git") from None
    return VendoredStore(reader, {key: entry.digest for key, entry in entries.items()})


def find_intact_digests(reader: Reader, digests: Iterable[str]) -> frozenset[str]:
    """Those tree digests whose content is in the store, whole and as it should be."""
    return frozenset(digest for digest in set(digests) if _is_intact(reader, digest))


def verify_against_store(
    store: VendoredStore, outcomes: Mapping[ArtifactSource, Package | ArtifactError]
) -> dict[ArtifactSource, Package | ArtifactError]:
    """The outcomes of fetching, but a failure for each package that is vendored with other content."""
    return {source: _verify_outcome(store, source, outcome) for source, outcome in outcomes.items()}


def _verify_outcome(
    store: VendoredStore, source: ArtifactSource, outcome: Package | ArtifactError
) -> Package | ArtifactError:
    try:
        vendored = store.get(source)
    except ArtifactError as failure:
        return failure
    if vendored is None or isinstance(outcome, ArtifactError):
        return outcome
    expected, found = tree_digest(vendored), tree_digest(outcome)
    if found == expected:
        return outcome
    return ArtifactError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"{format_source(source)} gives other content than `{content_directory(expected)}` holds: "
        f"expected `{expected}`, got `{found}` from the source itself",
        hint="either what serves it was tampered with: find out who changed it; or the vendored content and "
        "its index were: restore them from Git, or remove them to vendor what is served now",
    )


def content_directory(digest: str) -> str:
    """Where content with a tree digest lies: `.kagent/artifacts/sha256-<hex>`."""
    return f"{STORE_DIRECTORY}/{digest.replace(':', '-')}"


def _is_intact(reader: Reader, digest: str) -> bool:
    try:
        return tree_digest(_read_content(reader, content_directory(digest))) == digest
    except (ArtifactError, ReadError):
        return False


def _read_content(reader: Reader, directory: str) -> Package:
    """Every file that is there; raises ReadError or ArchiveRefused where it is none that can be pinned."""
    limits = SizeLimits()
    meter = SizeMeter(limits, limits.archive)
    content: dict[str, PackageFile] = {}
    listing = reader.files(directory, hidden=True)
    for error in listing.unreadable:
        raise error
    for path in listing.paths:
        meter.count_entry()
        data = reader.read(path, limits.content)
        meter.count_content(len(data))
        name = unicodedata.normalize("NFC", path[len(directory) + 1 :])
        content[name] = PackageFile(data, reader.mode(path) == 0o755)
    return Package(content)


def _mismatch_error(source: ArtifactSource, expected: str, found: str) -> ArtifactError:
    directory = content_directory(expected)
    return ArtifactError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"the vendored content of {format_source(source)} in `{directory}` is not what `{INDEX_PATH}` pins: "
        f"expected `{expected}`, got {found}",
        hint="either a file there was changed, added or left out, as Git leaves out what it ignores without "
        "`git add --force`: restore it from Git, or with `kagent-render vendor --repair`; or the index is "
        "wrong: correct it there and review what changes",
    )


INDEX_PATH: Final = f"{STORE_DIRECTORY}/index.yaml"


@dataclass(frozen=True, slots=True)
class IndexEntry:
    """A source as it is written and the tree digest of its content; `line` is where it was read."""

    identity: SourceIdentity
    digest: str
    line: int = field(default=1, compare=False)


def parse_index(data: bytes) -> dict[str, IndexEntry]:
    """The entry of each identity key; raises ArtifactFailure with `ConfigInvalid`."""
    document = _parse_document(data)
    entries: dict[str, IndexEntry] = {}
    for number, value in enumerate(document.value.get("artifacts") or []):
        found = _parse_entry(value, number, document)
        if entries.setdefault(identity_key(found.identity), found).digest != found.digest:
            raise _index_error(f"gives one source two digests at `artifacts[{number}]`")
    return entries


def dump_index(entries: Iterable[IndexEntry]) -> bytes:
    """The index of `entries` in its one spelling; raises ArtifactFailure at a source that has none."""
    from kagent_render.formats.json import CanonicalFormError
    from kagent_render.formats.yaml_writer import dump_yaml

    ordered = sorted(entries, key=lambda entry: identity_key(entry.identity))
    listed = [{"source": entry.identity, "treeDigest": entry.digest} for entry in ordered]
    try:
        return dump_yaml({"apiVersion": API_VERSION, "kind": KIND, "artifacts": listed}).encode()
    except CanonicalFormError:
        raise _index_error("has a source that no manifest can name") from None


def _parse_document(data: bytes) -> YAMLDocument:
    from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml

    try:
        documents = read_yaml(data)
    except YAMLInvalidError as error:
        raise _index_error(f"is not YAML: line {error.line}") from None
    value = documents[0].value if len(documents) == 1 else None
    if not isinstance(value, dict) or (value.get("apiVersion"), value.get("kind")) != (API_VERSION, KIND):
        raise _index_error(f"is not one `{KIND}` of `{API_VERSION}`")
    if not isinstance(value.get("artifacts") or [], list):
        raise _index_error("has `artifacts` that are not a list")
    return documents[0]


def _parse_entry(entry: object, number: int, document: YAMLDocument) -> IndexEntry:
    if not isinstance(entry, dict) or entry.keys() != {"source", "treeDigest"}:
        raise _index_error(f"has no `source` and `treeDigest` alone at `artifacts[{number}]`")
    source, digest = entry["source"], entry["treeDigest"]
    if not isinstance(source, dict) or not isinstance(digest, str) or not _DIGEST.fullmatch(digest):
        raise _index_error(f"has no source or no sha256 digest at `artifacts[{number}]`")
    return IndexEntry(source, digest, document.locator.locate(("artifacts", number))[0])


def _index_error(problem: str) -> ArtifactError:
    return ArtifactError(
        Reason.CONFIG_INVALID,
        f"`{INDEX_PATH}` {problem}",
        hint="restore the file from Git, or run `kagent-render vendor --repair` to write it again",
    )


def restore_modes(package: Package, digest: str) -> Package | None:
    """The package with the modes that give it `digest`; None where no guess does."""
    for is_executable in _MODE_GUESSES:
        files = {path: replace(file, executable=is_executable(file)) for path, file in package.files.items()}
        guess = replace(package, files=files)
        if tree_digest(guess) == digest:
            return guess
    return None
