"""Test which artifacts can be vendored."""

from __future__ import annotations

import pytest

from kagent_render.artifacts.store import check_vendorable, find_converting_line
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.hub import ArtifactSource, S3Source
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import Package, PackageFile

SOURCE = ArtifactSource(S3Source("agent-content", "plugins/a.zip", "v1"))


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
