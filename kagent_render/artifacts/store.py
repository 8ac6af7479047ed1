"""Read the vendored store: the copies of artifacts that are committed to the repository as plain files.

`.kagent/artifacts/index.yaml` maps each source to a tree digest, and `.kagent/artifacts/sha256-<hex>/`
contains the files. The digest is verified on every read. `pipeline.vendor` writes the store.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable, Mapping
from dataclasses import field, replace
from typing import Final

from kagent_render.artifacts.archive.tree import SizeMeter
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.json import CanonicalFormError
from kagent_render.common.formats.yaml_reader import YAMLDocument, YAMLInvalidError, read_yaml
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.fs import Reader, ReadError
from kagent_render.common.net import SizeLimits
from kagent_render.common.values import value_class
from kagent_render.manifests.hub import ArtifactSource
from kagent_render.manifests.packages.errors import ArchiveError, ArtifactError
from kagent_render.manifests.packages.package import Package, PackageFile, tree_digest
from kagent_render.manifests.source_identity import SourceIdentity, format_source, identity_key, source_key

STORE_DIRECTORY: Final = ".kagent/artifacts"
INDEX_NAME: Final = "index.yaml"
INDEX_PATH: Final = f"{STORE_DIRECTORY}/{INDEX_NAME}"
ATTRIBUTES_NAME: Final = ".gitattributes"
ATTRIBUTES: Final = b"* -text -filter -ident -working-tree-encoding linguist-vendored\n"
"""The store's `.gitattributes`. It stops Git from altering vendored files, such as their line endings."""

# `eol` and `crlf` have no effect under the store's `-text`, but `!text` resets it. See gitattributes(5).
_CONVERTING: Final = ("text", "!text", "ident")
_CONVERTING_WITH_VALUE: Final = ("text=", "filter=", "working-tree-encoding=")

API_VERSION: Final = "render.kagent.dev/v1alpha1"
KIND: Final = "ArtifactIndex"
_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")

_EXECUTABLE_MAGICS: Final = (b"#!", b"\x7fELF")
_MODE_GUESSES: Final[tuple[Callable[[PackageFile], bool], ...]] = (
    lambda file: file.data.startswith(_EXECUTABLE_MAGICS),
    lambda _: False,
    lambda _: True,
)


@value_class
class VendoredStore:
    """The vendored artifacts of one project.

    Attributes:
        reader: Access to the project's files.
        digests: The expected digest of each artifact's files, keyed by `source_key(source)`.
        modes_lost: Whether a tool such as Argo CD may have reset the executable bits of the files. If so,
            `get` tries to restore the bits before it reports a digest mismatch.
    """

    reader: Reader
    digests: Mapping[str, str]
    modes_lost: bool = False

    def get(self, source: ArtifactSource) -> Package | None:
        """Return the artifact's vendored files, or None if it is not vendored.

        Raises ArtifactError if the files do not match the digest in `.kagent/artifacts/index.yaml`.
        """
        expected = self.digests.get(source_key(source))
        if expected is None:
            return None
        try:
            package = read_content(self.reader, content_directory(expected))
        except ArchiveError as error:
            raise _mismatch_error(source, expected, f"content that {error.violation.text}") from None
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
    """Open a project's vendored store.

    The store is treated as empty if its `index.yaml` is missing. Raises ArtifactError if that file is
    invalid.
    """
    return VendoredStore(reader, {key: entry.digest for key, entry in read_index(reader).items()})


def verify_against_store(
    store: VendoredStore, outcomes: Mapping[ArtifactSource, Package | ArtifactError]
) -> dict[ArtifactSource, Package | ArtifactError]:
    """Compare downloaded artifacts with their vendored copies.

    Return a copy of the download results, `outcomes`, with an error in place of each artifact that differs.
    """
    return {source: _verify_outcome(store, source, outcome) for source, outcome in outcomes.items()}


def _verify_outcome(
    store: VendoredStore, source: ArtifactSource, outcome: Package | ArtifactError
) -> Package | ArtifactError:
    try:
        vendored = store.get(source)
    except ArtifactError as error:
        return error
    if vendored is None or isinstance(outcome, ArtifactError):
        return outcome
    expected, found = tree_digest(vendored), tree_digest(outcome)
    if found == expected:
        return outcome
    return ArtifactError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"{format_source(source)} differs from its vendored copy in `{content_directory(expected)}`: "
        f"expected `{expected}`, got `{found}` from the source itself",
        hint="check whether the source or the vendored copy was tampered with; restore the copy from Git, "
        "or delete the copy and its entry in the vendor index to accept the new content",
    )


def content_directory(digest: str) -> str:
    """Return the directory of the vendored artifact with this digest: `.kagent/artifacts/sha256-<hex>`."""
    return f"{STORE_DIRECTORY}/{content_name(digest)}"


def content_name(digest: str) -> str:
    """Return `sha256-<hex>`, the name of the directory that holds the files with this tree digest."""
    return digest.replace(":", "-")


def is_intact(reader: Reader, digest: str) -> bool:
    """Return whether the vendored files with this digest are present and unmodified."""
    try:
        return tree_digest(read_content(reader, content_directory(digest))) == digest
    except (ArtifactError, ReadError):
        return False


def read_content(reader: Reader, directory: str) -> Package:
    """Read an artifact's directory. Raises ReadError if unreadable, or ArchiveError if too large."""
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
        f"the vendored content of {format_source(source)} in `{directory}` does not match `{INDEX_PATH}`: "
        f"expected `{expected}`, got {found}",
        hint="restore the files and the index from Git, or run `kagent-render vendor --repair`; use "
        "`git add --force` so that ignored files are committed too",
    )


@value_class
class IndexEntry:
    """An artifact's source and the digest of its files, as listed at `line` of the vendored `index.yaml`."""

    identity: SourceIdentity
    digest: str
    line: int = field(default=1, compare=False)


def read_index(reader: Reader) -> dict[str, IndexEntry]:
    """Return the entries of a project's `index.yaml`, keyed by `source_key(source)`.

    A missing file has no entries. Raises ArtifactError if the file is unreadable or invalid.
    """
    if not reader.exists(INDEX_PATH):
        return {}
    try:
        document = _parse_document(reader.read(INDEX_PATH))
    except ReadError as error:
        raise ArtifactError(Reason.CONFIG_INVALID, str(error), "restore the file from Git") from None
    entries: dict[str, IndexEntry] = {}
    for number, value in enumerate(document.value.get("artifacts") or []):
        found = _parse_entry(value, number, document)
        if entries.setdefault(identity_key(found.identity), found).digest != found.digest:
            raise _index_error(f"has conflicting digests for the source at `artifacts[{number}]`")
    return entries


def dump_index(entries: Iterable[IndexEntry]) -> bytes:
    """Serialize the vendored store's `index.yaml`."""
    ordered = sorted(entries, key=lambda entry: identity_key(entry.identity))
    listed = [{"source": entry.identity, "treeDigest": entry.digest} for entry in ordered]
    return dump_yaml({"apiVersion": API_VERSION, "kind": KIND, "artifacts": listed}).encode()


def _parse_document(data: bytes) -> YAMLDocument:
    try:
        documents = read_yaml(data)
    except YAMLInvalidError as error:
        raise _index_error(f"has invalid YAML on line {error.line}") from None
    value = documents[0].value if len(documents) == 1 else None
    if not isinstance(value, dict) or (value.get("apiVersion"), value.get("kind")) != (API_VERSION, KIND):
        raise _index_error(f"must contain a single `{KIND}` with apiVersion `{API_VERSION}`")
    if not isinstance(value.get("artifacts") or [], list):
        raise _index_error("field `artifacts` must be a list")
    return documents[0]


def _parse_entry(entry: object, number: int, document: YAMLDocument) -> IndexEntry:
    if not isinstance(entry, dict) or entry.keys() != {"source", "treeDigest"}:
        raise _index_error(
            f"entry `artifacts[{number}]` must have exactly the fields `source` and `treeDigest`"
        )
    source, digest = entry["source"], entry["treeDigest"]
    if not isinstance(source, dict) or not isinstance(digest, str) or not _DIGEST.fullmatch(digest):
        raise _index_error(f"entry `artifacts[{number}]` has an invalid `source` or `treeDigest`")
    try:
        dump_yaml(source)
    except CanonicalFormError:
        raise _index_error(f"entry `artifacts[{number}]` has an invalid `source`") from None
    return IndexEntry(source, digest, document.locator.locate(("artifacts", number))[0])


def _index_error(problem: str) -> ArtifactError:
    return ArtifactError(
        Reason.CONFIG_INVALID,
        f"`{INDEX_PATH}` {problem}",
        hint="restore the file from Git, or run `kagent-render vendor --repair` to regenerate it",
    )


def restore_modes(package: Package, digest: str) -> Package | None:
    """Return a vendored artifact's files with their lost executable bits restored, or None on failure.

    By default, Argo CD resets file modes before it runs a plugin such as kagent-render. This function guesses
    which files were executable, and accepts a guess only if the result matches `digest`, which includes file
    modes.
    """
    for is_executable in _MODE_GUESSES:
        files = {path: replace(file, executable=is_executable(file)) for path, file in package.files.items()}
        guess = replace(package, files=files)
        if tree_digest(guess) == digest:
            return guess
    return None


def check_vendorable(source: ArtifactSource, package: Package) -> None:
    """Raise ArtifactError unless an artifact's files would survive a Git commit and checkout unchanged."""
    if package.outside:
        raise _not_vendorable_error(
            source,
            f"`{sanitize_text(package.outside[0])}` links to a file outside `source.path`",
            "replace the link with a regular file, or choose a `source.path` that includes its target",
        )
    for path, file in package.files.items():
        is_attributes = path.rpartition("/")[2].casefold() == ATTRIBUTES_NAME
        line = find_converting_line(file.data) if is_attributes else None
        if line is not None:
            raise _not_vendorable_error(
                source,
                f"line {line} of `{sanitize_text(path)}` would make Git alter the vendored files on checkout",
                "remove that file from the artifact, or choose a `source.path` that excludes it",
            )


def find_converting_line(attributes: bytes) -> int | None:
    """Return the number of the first `.gitattributes` line that lets Git rewrite file content.

    For example, `* text=auto` converts line endings, which would change a vendored artifact's digest. A line
    counts even if its pattern matches no file in the artifact.
    """
    for number, line in enumerate(attributes.decode(errors="replace").split("\n"), 1):
        pattern, *words = line.split() or [""]
        if not pattern.startswith(("#", "[attr]")) and any(map(_converts, words)):
            return number
    return None


def _converts(word: str) -> bool:
    return word in _CONVERTING or word.startswith(_CONVERTING_WITH_VALUE)


def _not_vendorable_error(source: ArtifactSource, problem: str, hint: str) -> ArtifactError:
    message = f"{format_source(source)} cannot be vendored: {problem}"
    return ArtifactError(Reason.ARTIFACT_UNSAFE, message, hint=hint)
