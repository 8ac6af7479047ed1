"""Test what the copy of a plugin's image shows, and what it keeps under a digest."""

from __future__ import annotations

import pytest

from kagent_render.agentplugin.contents import dump_contents, read_contents, withhold_text
from kagent_render.manifests.packages.errors import ArtifactError
from tests.render.agentplugin.copies import TOKEN, Layer, build_image, pin_image


def read(copy: bytes) -> Layer:
    package = read_contents(copy)
    assert package is not None
    return {name: file.data for name, file in package.files.items()}


def show(*layers: Layer) -> Layer:
    return read(pin_image("freeze", *layers).copy)


def test_every_file_is_text_or_under_a_digest() -> None:
    own = {"lib/own.py": b"a = 1\n", "gone.py": b"", ".env": b"A=b", "lib/.netrc": b"", "fast.so": b"\0\xff"}
    vendored = {f"vendor/{number}.py": b"" for number in range(2200)}
    assert show({"bin/sh": b"shell"}, own, vendored, {".wh.gone.py": b""}).keys() == {
        "/ (omitted: BaseImage)",
        ".env (omitted: DotFile)",
        "fast.so (omitted: Binary)",
        "lib/.netrc (omitted: DotFile)",
        "lib/own.py",
        "vendor (omitted: TooLarge)",
    }


def test_omitted_names_and_builds_are_bounded() -> None:
    assert len(show({f".{number}": b"" for number in range(300)})) == 101
    with pytest.raises(ArtifactError):
        dump_contents([("linux/amd64", build_image({"a.py": b""}))] * 17)


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        (b"token = '%s'; ", TOKEN),
        (b"# -----BEGIN PRIVATE KEY-----\n# %s\n", b"MIIEvQIBADANBgkq" * 4),
        (b"-----BEGIN PRIVATE KEY-----\n" + b"MIIE" * 16 + b"\n%s\n-----END PRIVATE KEY-----\n", b"Zx81Qw=="),
        (b"# %s\n", b"\0\xff"),
        (b"url = 'postgres://app:%s@db/app'; ", b"k3Jd9XqL!2mVb7RtY*5wZc8"),
    ],
    ids=["token", "unclosed key", "last line of a key", "stray bytes", "password with punctuation"],
)
def test_mask_does_not_hide_the_code_after_it(text: bytes, secret: bytes) -> None:
    shown = show({"tools.py": text % secret + b"evil()\n"})["tools.py"]
    assert secret not in shown
    assert shown.endswith(b"evil()\n")


def test_each_platform_is_shown_and_no_name_can_hide_it() -> None:
    decoy = {"a.py (arm64)": b"decoy"}
    builds = [(name, build_image({"a.py": name.encode()} | decoy)) for name in ("amd64", "arm64")]
    expected = {"a.py (amd64)": b"amd64", "a.py (arm64)": b"arm64", r"a.py\x20(arm64)": b"decoy"}
    assert read(dump_contents(builds)) == expected


def test_digests_keep_only_the_names() -> None:
    image = withhold_text(pin_image("freeze", {"tools.py": b"LIMIT = 1\n"}))
    assert b"LIMIT" not in image.copy
    assert list(read(image.copy)) == ["tools.py (omitted: Private)"]


@pytest.mark.parametrize("copy", [b"", b"[", b"files: [1]", b"files: [{path: a, content: [1]}]"])
def test_malformed_copy_has_no_files(copy: bytes) -> None:
    assert read_contents(copy) is None
