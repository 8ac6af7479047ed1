"""A URL is accepted only if all programs agree on its host, port and path."""

import pytest

from kagent_render.common.urls import Destination, Url, parse_destination, parse_origin, parse_url


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("HTTPS://A.Example/P?Q#F", Url("https", "a.example", 443, "/P", "Q", "F")),
        ("http://a", Url("http", "a", 80)),
        ("http://_a-b_c.example.:65535", Url("http", "_a-b_c.example.", 65535)),
        ("http://[::FFFF:10.0.0.1]:1", Url("http", "::ffff:10.0.0.1", 1)),
        ("http://[fe80::1]", Url("http", "fe80::1", 80)),
        ("http://a?b=/../c?d", Url("http", "a", 80, query="b=/../c?d")),
        ("http://a#@b/../?c", Url("http", "a", 80, fragment="@b/../?c")),
        ("http://a/b#c", Url("http", "a", 80, "/b", fragment="c")),
        ("http://a/./..b/c../...", Url("http", "a", 80, "/./..b/c../...")),
    ],
)
def test_parts(text: str, parts: Url) -> None:
    assert parse_url(text) == parts


@pytest.mark.parametrize(
    "text",
    [
        "",
        "a.example",
        "a.example:443",
        "ftp://a.example",
        "https://",
        "https://:443",
        "https:\\\\a.example",
        "https:///a.example",
        # Hosts
        "http://user:word@a.example/",
        "http://user@a.example/",
        "https://a.example\\@b.example",
        "https://a.example\\.b.example",
        "https://a%2eexample",
        "https://a\u3002example",
        "https://\u212aagent.example",
        "https://.example",
        "https://a.example-",
        "https://a.example..",
        "https://a.example[::1]",
        "http://[::1",
        "http://[::g]",
        "http://[10.0.0.1]",
        "http://[fe80::1%25eth0]",
        # Ports
        "http://a.example:",
        "http://a.example:x",
        "http://a.example:0",
        "http://a.example:65536",
        "http://a.example:000080",
        "https://a.example:\uff14\uff14\uff13",
        # Paths
        "https://a.example/ours/../theirs",
        "https://a.example/ours/%2E%2e/theirs",
        "https://a.example/ours/.%2e/theirs",
        "https://a.example/ours/..",
        "https://a.example/ours/..?theirs",
        "https://a.example/ours\\theirs",
        # Spaces and characters that cannot be seen
        " https://a.example",
        "\x00https://a.example",
        "https://a.exa\tmple",
        "https://a.example\n",
        "https://a.example\nhttps://b.example",
        "https://a.example/a b",
        "https://a.example?a b",
        "https://a.example#a b",
        "https://a.example/\x00",
        "https://a.example/\u200b",
    ],
)
def test_invalid_or_ambiguous_url_is_refused(text: str) -> None:
    assert parse_url(text) is None
    assert parse_origin(text) is None


@pytest.mark.parametrize(
    ("text", "origin"),
    [
        ("https://A.example:443/b?c#d", "https://a.example"),
        ("http://a.example:80", "http://a.example"),
        ("http://a.example:443", "http://a.example:443"),
        ("https://a.example:80", "https://a.example:80"),
        ("https://a.example:8443", "https://a.example:8443"),
        ("http://[::80]", "http://[::80]"),
    ],
)
def test_origin_omits_only_the_default_port_of_its_scheme(text: str, origin: str) -> None:
    assert parse_origin(text) == origin


@pytest.mark.parametrize(
    ("origin", "destination", "text"),
    [
        ("https://A.Example.:443", Destination("https", "a.example", 443), "https://a.example:443"),
        ("http://[FE80::1]:8080", Destination("http", "fe80::1", 8080), "http://[fe80::1]:8080"),
    ],
)
def test_destination_has_one_spelling(origin: str, destination: Destination, text: str) -> None:
    assert parse_destination(origin) == destination
    assert str(destination) == text
