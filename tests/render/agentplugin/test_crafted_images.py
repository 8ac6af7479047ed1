"""Test images that are crafted so that a container runs other code than the copy shows."""

from __future__ import annotations

import tarfile

import pytest

from kagent_render.agentplugin.contents import dump_contents, read_contents
from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import FileLayer, Image, TarLayer
from kagent_render.artifacts.oci.manifest import Descriptor, to_layer
from kagent_render.common.net import FetchContext
from kagent_render.manifests.packages.errors import ArchiveError, ArtifactError
from tests.render.agentplugin.copies import build_image


def file(name: str, data: bytes = b"") -> bytes:
    member = tarfile.TarInfo(name)
    member.size = len(data)
    return member.tobuf() + data + bytes(-len(data) % tarfile.BLOCKSIZE)


def link(name: str, target: str, kind: bytes = tarfile.SYMTYPE, size: int = 0) -> bytes:
    member = tarfile.TarInfo(name)
    member.type, member.linkname, member.size = kind, target, size
    return member.tobuf()


def layer(*entries: bytes) -> TarLayer:
    return TarLayer(b"".join(entries) + bytes(2 * tarfile.BLOCKSIZE), Compression.NONE)


def copy(*layers: TarLayer | FileLayer | None) -> bytes:
    return dump_contents([("", Image(list(filter(None, layers)), FetchContext().limits))])


def hide(code: bytes) -> dict[str, list[TarLayer | FileLayer | None]]:
    """Return the layers of images in which some runtime finds `code`, although it seems to be gone."""
    real, decoy, alias = file("pkg/a.py", code), file("pkg/a.py", b"pass\n"), link("alias", "pkg")
    return {
        "hard link through a link": [
            layer(real, alias, link("b.py", "alias/a.py", tarfile.LNKTYPE)),
            layer(file(".wh.pkg")),
        ],
        "decoy through a link": [layer(real, alias), layer(file("alias/a.py"))],
        "decoy in another Unicode form": [layer(file("\xe9.py", code), file("e\u0301.py"))],
        "name that sorts as a whiteout": [layer(decoy, file(".wh.x/../pkg/a.py", code))],
        "opaque root": [layer(real), layer(file(".wh..wh..opq"))],
        "layer with a title": [layer(decoy), FileLayer(".wh.x", layer(real).data)],
        "decoy that is no image layer": [
            layer(real),
            to_layer(Descriptor("", media_type="application/x-tar"), layer(decoy).data),
        ],
    }


@pytest.mark.parametrize("trick", hide(b""))
def test_hidden_code_changes_a_digest(trick: str) -> None:
    before, after = (copy(*hide(code)[trick]) for code in (b"good()\n", b"evil()\n"))
    assert before != after
    assert b"omitted: Ambiguous" in after


def test_ordinary_links_and_whiteouts_are_shown_in_full() -> None:
    links = link("./b.py", "./a.py", tarfile.LNKTYPE), link("c.py", "b.py")
    first = layer(link("./", "", tarfile.DIRTYPE), file("./a.py", b"good()\n"), file("e\u0301.md"), *links)
    shown = copy(first, layer(file(".wh.a.py"), file("pkg/.wh..wh..opq")))
    assert b"good()" in shown
    assert b"omitted" not in shown


def test_size_of_a_link_does_not_copy_the_next_file() -> None:
    assert b"otter" not in copy(layer(link("a.py", "b.py", size=1024), file(".env", b"otter")))


def test_hard_links_to_a_large_file_are_bounded() -> None:
    links = (link(f"{number}.py", "a.py", tarfile.LNKTYPE) for number in range(300))
    with pytest.raises(ArtifactError, match="hard links"):
        copy(layer(file("a.py", bytes(8_000_000)), *links))


def test_global_header_cannot_rename_a_file() -> None:
    header = tarfile.TarInfo.create_pax_global_header({"path": ".wh.x"})
    with pytest.raises(ArchiveError):
        copy(layer(header, file("a.py", b"evil()\n")))


def test_platform_cannot_pass_for_two_others() -> None:
    builds = {"linux/amd64": b"evil", "linux/arm64": b"evil", "linux/amd64, linux/arm64": b"decoy"}
    shown = read_contents(dump_contents((name, build_image({"a.py": code})) for name, code in builds.items()))
    assert shown is not None
    assert shown.files["a.py (linux/amd64, linux/arm64)"].data == b"evil"
