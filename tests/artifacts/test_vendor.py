"""Test planning and writing the vendored store, including interruption at every step."""

from __future__ import annotations

import dataclasses
import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.api.hub import ArtifactSource, OciSource, S3Source
from kagent_render.api.source_identity import identity_key, source_identity
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.package import Package, PackageFile, tree_digest
from kagent_render.artifacts.store import (
    STORE_DIRECTORY,
    IndexEntry,
    dump_index,
    find_intact_digests,
    open_store,
)
from kagent_render.artifacts.vendor import (
    ATTRIBUTES,
    ATTRIBUTES_NAME,
    INDEX_NAME,
    StorePlan,
    check_vendorable,
    content_name,
    find_converting_line,
    plan_store,
    read_store,
    write_store,
)
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import MemoryFiles
from tests.output.outputs import InterruptedRunError, MemoryOutput

Wanted = dict[ArtifactSource, Package]


UNMANAGED = [
    "notes.txt",
    ".DS_Store",
    "sha256-abc/x",
    f"sha256-{'A' * 64}/x",
    f"sha256-{'0' * 64}x/y",
    f"sha512-{'0' * 64}/x",
    ".notes.txt.kagent-render~",
]

SOURCE = ArtifactSource(S3Source("agent-content", "plugins/a.zip", "v1"))


def source(name: str, path: str = "") -> ArtifactSource:
    return ArtifactSource(S3Source("agent-content", f"{name}.zip", "v1"), path)


def package(text: str) -> Package:
    return Package(
        {"SKILL.md": PackageFile(text.encode()), "bin/run": PackageFile(b"#!/bin/sh\n", executable=True)}
    )


def name_of(text: str) -> str:
    return content_name(tree_digest(package(text)))


A, B, C = source("a"), source("b"), source("c")
ONE: Wanted = {A: package("one")}
TWO: Wanted = {A: package("one"), B: package("two")}
SHARED: Wanted = {A: package("one"), B: package("one"), source("a", "x"): package("two")}


def files_of(directory: MemoryOutput) -> MemoryFiles:
    """Return a project reader that has `directory` as its store."""
    contents = {f"{STORE_DIRECTORY}/{path}": data for path, data in directory.files.items()}
    return MemoryFiles(contents, frozenset(f"{STORE_DIRECTORY}/{path}" for path in directory.executable))


def plan_for(wanted: Wanted, directory: MemoryOutput, used: frozenset[str] = frozenset()) -> StorePlan:
    reader = files_of(directory)
    present = read_store(reader, {path.partition("/")[0] for path in directory.files})
    intact = find_intact_digests(reader, map(tree_digest, wanted.values()))
    named = {identity_key(source_identity(each)) for each in wanted}
    return plan_store(wanted, named | used, dataclasses.replace(present, intact=intact))


def vendor(wanted: Wanted, directory: MemoryOutput | None = None) -> MemoryOutput:
    directory = directory or MemoryOutput()
    write_store(plan_for(wanted, directory), directory)
    return directory


def contains_exactly(directory: MemoryOutput, wanted: Wanted) -> bool:
    store = open_store(files_of(directory))
    return {each: store.get(each) for each in wanted} == wanted and len(store.digests) == len(wanted)


@pytest.mark.parametrize("wanted", [{}, ONE, TWO, SHARED], ids=["nothing", "one", "two", "shared"])
def test_writes_exactly_the_wanted_artifacts(wanted: Wanted) -> None:
    directory = vendor(wanted)
    assert contains_exactly(directory, wanted)
    tops = {path.partition("/")[0] for path in directory.files}
    contents = {content_name(tree_digest(each)) for each in wanted.values()}
    assert tops == contents | ({INDEX_NAME, ATTRIBUTES_NAME} if wanted else set())


def test_second_write_changes_nothing() -> None:
    directory = vendor(TWO)
    changes = directory.changes
    plan = plan_for(TWO, directory)
    assert plan.changed == ()
    write_store(plan, directory)
    assert directory.changes == changes


@given(st.permutations(list(SHARED.items())), st.permutations(list(TWO.items())))
def test_result_is_independent_of_order_and_prior_state(
    items: list[tuple[ArtifactSource, Package]], before: list[tuple[ArtifactSource, Package]]
) -> None:
    assert vendor(dict(items), vendor(dict(before))).files == vendor(SHARED).files


def test_plan_lists_artifact_states_in_index_order() -> None:
    directory = vendor({A: package("one"), B: package("two")})
    plan = plan_for({A: package("one"), C: package("three")}, directory)
    summary = [(each.identity["s3"]["key"], str(each.state), each.size) for each in plan.artifacts]
    assert summary == [("a.zip", "kept", 13), ("b.zip", "removed", None), ("c.zip", "added", 15)]
    assert plan.changed == tuple(sorted([INDEX_NAME, name_of("two"), name_of("three")]))


def test_keeps_shared_content() -> None:
    plan = plan_for(ONE, vendor({A: package("one"), B: package("one")}))
    assert plan.changed == (INDEX_NAME,)


def test_keeps_entries_marked_as_used() -> None:
    directory = vendor(TWO)
    plan = plan_for({C: package("three")}, directory, frozenset(read_store(files_of(directory), ()).entries))
    assert [str(each.state) for each in plan.artifacts] == ["kept", "kept", "added"]
    write_store(plan, directory)
    assert contains_exactly(directory, {**TWO, C: package("three")})


def test_replaces_unindexed_content() -> None:
    directory = MemoryOutput({f"{name_of('one')}/SKILL.md": b"something else", f"{name_of('two')}/x": b""})
    assert contains_exactly(vendor(ONE, directory), ONE)
    assert not any(name_of("two") in path for path in directory.files)


def test_restores_corrupt_content() -> None:
    directory = vendor(ONE)
    directory.files[f"{name_of('one')}/more"] = b""
    plan = plan_for(ONE, directory)
    assert [str(each.state) for each in plan.artifacts] == ["restored"]
    write_store(plan, directory)
    assert directory.files == vendor(ONE).files


@pytest.mark.parametrize("path", UNMANAGED)
def test_keeps_and_reports_unmanaged_files(path: str) -> None:
    directory = vendor(TWO)
    directory.files[path] = b"theirs"
    plan = plan_for({}, directory)
    assert plan.unmanaged == (path.partition("/")[0],)
    write_store(plan, directory)
    assert directory.files == {path: b"theirs"}


def test_removes_leftover_temporary_files() -> None:
    directory = vendor(ONE)
    left = [f".{name_of('two')}.kagent-render~/x", f".{name_of('one')}.old.kagent-render~/y"]
    directory.files |= dict.fromkeys([*left, ".index.yaml.kagent-render~"], b"")
    assert vendor(ONE, directory).files == vendor(ONE).files


def test_rewrites_edited_attributes() -> None:
    directory = vendor(ONE)
    directory.files[ATTRIBUTES_NAME] = b"* text=auto\n"
    assert plan_for(ONE, directory).changed == (ATTRIBUTES_NAME,)
    assert vendor(ONE, directory).files[ATTRIBUTES_NAME] == ATTRIBUTES


def test_rewrites_non_canonical_index() -> None:
    directory = vendor(TWO)
    directory.files[INDEX_NAME] = b"# by hand\n" + directory.files[INDEX_NAME]
    assert plan_for(TWO, directory).changed == (INDEX_NAME,)
    assert vendor(TWO, directory).files == vendor(TWO).files


STEPS = {
    "fill": ({}, TWO),
    "add": (ONE, TWO),
    "remove": (TWO, ONE),
    "exchange": ({B: package("two")}, {A: package("one"), C: package("three")}),
    "content moves": (ONE, {A: package("three")}),
    "empty": (TWO, {}),
}


@pytest.mark.parametrize(("before", "after"), STEPS.values(), ids=STEPS)
def test_store_is_consistent_after_kill_at_any_step(before: Wanted, after: Wanted) -> None:
    expected = vendor(after, vendor(before)).files
    for moment in itertools.count():
        directory = vendor(before)
        directory.changes, directory.dies_before = 0, moment
        try:
            vendor(after, directory)
        except InterruptedRunError:
            assert_every_entry_has_its_content(directory)
        else:
            break
        directory.dies_before = None
        assert vendor(after, directory).files == expected
    assert moment > 2


def assert_every_entry_has_its_content(directory: MemoryOutput) -> None:
    """Assert that all indexed content is intact and protected by `.gitattributes`."""
    reader = files_of(directory)
    digests = set(open_store(reader).digests.values())
    assert find_intact_digests(reader, digests) == digests
    assert not digests or directory.files[ATTRIBUTES_NAME] == ATTRIBUTES


def test_next_run_finishes_interrupted_restore() -> None:
    damaged = f"{name_of('one')}/SKILL.md"
    for moment in itertools.count():
        directory = vendor(ONE)
        directory.files[damaged] = b"damaged"
        directory.changes, directory.dies_before = 0, moment
        try:
            vendor(ONE, directory)
        except InterruptedRunError:
            directory.dies_before = None
            assert vendor(ONE, directory).files == vendor(ONE).files
        else:
            break
    assert moment > 4


def test_writes_content_then_index_then_removes() -> None:
    class Journal(MemoryOutput):
        def replace(self, source: str, target: str) -> None:
            super().replace(source, target)
            journal.append(target)

    journal: list[str] = []
    directory = Journal(vendor(TWO).files)
    directory.executable = set(vendor(TWO).executable)
    vendor({A: package("one"), C: package("three")}, directory)
    assert journal == [name_of("three"), INDEX_NAME, f".{name_of('two')}.kagent-render~"]


def test_removes_entry_with_invalid_source() -> None:
    entry = IndexEntry({"ftp": "somewhere"}, f"sha256:{'0' * 64}")
    directory = MemoryOutput({INDEX_NAME: dump_index([entry])})
    assert [str(each.state) for each in plan_for(ONE, directory).artifacts] == ["removed", "added"]
    assert contains_exactly(vendor(ONE, directory), ONE)


def test_sources_with_equal_content_share_directory() -> None:
    oci = ArtifactSource(OciSource(f"registry.example.com/a@sha256:{'3' * 64}"))
    directory = vendor({oci: package("one"), A: package("one")})
    assert directory.files[INDEX_NAME].count(b"treeDigest: ") == 2
    assert sum(path.endswith("/SKILL.md") for path in directory.files) == 1


def vendor_error(package: Package) -> str:
    with pytest.raises(ArtifactError) as caught:
        check_vendorable(SOURCE, package)
    assert caught.value.reason is Reason.ARTIFACT_UNSAFE
    assert caught.value.hint
    assert "`s3://agent-content/plugins/a.zip` version `v1`" in caught.value.message
    return caught.value.message


@pytest.mark.parametrize(
    ("attributes", "line"),
    [
        ("* text=auto\n", 1),
        ("*.md text\n", 1),
        ("*.sh text eol=lf\n", 1),
        ("* !text\n", 1),
        ("*.png filter=lfs diff=lfs merge=lfs -text\n", 1),
        ("*.txt ident\n", 1),
        ("*.txt working-tree-encoding=UTF-16\n", 1),
        ("# text=auto\n\n*.md\ttext\r\n", 3),
        ('"a b" text\n', 1),
        ("", None),
        ("\n \n", None),
        ("# * text=auto\n", None),
        ("* -text\n*.png binary\n", None),
        ("*.sh eol=lf\n*.bat crlf\n", None),
        ("*.min.js linguist-generated -diff\nold export-ignore\n", None),
        ("* -filter -ident -working-tree-encoding\n", None),
        ("[attr]odd text\n", None),
        ("text\n", None),
    ],
)
def test_finds_converting_attributes(attributes: str, line: int | None) -> None:
    assert find_converting_line(attributes.encode()) == line


@pytest.mark.parametrize("path", [".gitattributes", "skills/a/.gitattributes", "skills/.GitAttributes"])
def test_rejects_converting_attributes_file(path: str) -> None:
    files = {path: PackageFile(b"# all\n* text=auto\n"), "plugin.json": PackageFile(b"{}")}
    assert f"line 2 of `{path}`" in vendor_error(Package(files))


@pytest.mark.parametrize("path", ["gitattributes", "a.gitattributes", ".gitattributes/a", ".gitignore"])
def test_ignores_attributes_in_other_files(path: str) -> None:
    check_vendorable(SOURCE, Package({path: PackageFile(b"* text=auto\n")}))


def test_rejects_link_outside_source_path() -> None:
    package = Package({"SKILL.md": PackageFile(b"")}, outside=("notes/a.md",))
    assert "`notes/a.md`" in vendor_error(package)


@pytest.mark.parametrize("path", ["../x", "/x", "a/../../x", "a/.git/config", "a\\b", "C:x", "a//b", "a\nb"])
def test_rejects_unsafe_path(path: str) -> None:
    vendor_error(Package({"SKILL.md": PackageFile(b""), path: PackageFile(b"")}))
