"""Detection of credentials in URLs, and parsing of Go durations."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.api.base import NoUserinfoInImage
from kagent_render.api.syntax import USERINFO_PATTERN, has_userinfo

WITH_USERINFO = [
    "https://user@h/x",
    "https://user:word@h",
    "HTTPS://user:word@h",
    "https://user:@h",
    "https://:word@h",
    "http:\\\\user:word@h",
    "https:///user:word@h/x",
    " https://user:word@h",
    "https://user:wo/rd@h/x",
    "https://user:wo#rd@h",
    "https://user:wo?rd@h",
    "user:word@h",
    "user@h:11434",
    "git+ssh://git@h/x",
    "s3://key:word@bucket/x",
    "https://user%40:word@h",
    "https://[::1]@h",
]
WITHOUT_USERINFO = [
    "https://h",
    "https://h:8443/x",
    "https://h/@scope/x",
    "https://h/x?mail=a@b",
    "https://h:443/x#a@b",
    "https://[::1]:8080/a@b",
    "http://h/a:b@c",
    "ollama.models:11434",
    "ollama.models:11434/a@b",
    "s3://bucket/x",
    "bucket",
    "",
]


@pytest.mark.parametrize("address", WITH_USERINFO)
def test_detects_userinfo(address: str) -> None:
    assert has_userinfo(address)


@pytest.mark.parametrize("address", WITHOUT_USERINFO)
def test_accepts_url_without_userinfo(address: str) -> None:
    assert not has_userinfo(address)


@pytest.mark.parametrize(
    ("reference", "clean"),
    [
        ("ghcr.io/a/b@sha256:" + "0" * 64, True),
        ("localhost:5000/b:1@sha256:" + "0" * 64, True),
        ("b@sha256:12", True),
        ("user:word@ghcr.io/b@sha256:" + "0" * 64, False),
        ("oci://user:word@ghcr.io/b@sha256:" + "0" * 64, False),
    ],
)
def test_image_digest_is_not_userinfo(reference: str, clean: bool) -> None:
    assert NoUserinfoInImage.is_valid(reference) is clean


@pytest.mark.parametrize("address", [*WITH_USERINFO, *WITHOUT_USERINFO])
def test_schema_pattern_matches_function(address: str) -> None:
    assert (re.search(USERINFO_PATTERN, address) is not None) is has_userinfo(address)


_PARTS = ["https:", "s3:", "/", "//", "\\", ":", "@", "?", "#", "8080", "host", "a.b", " ", "x", "\n"]


@given(st.lists(st.sampled_from(_PARTS), max_size=9).map("".join))
def test_schema_pattern_matches_function_on_random_urls(address: str) -> None:
    assert (re.search(USERINFO_PATTERN, address) is not None) is has_userinfo(address)
