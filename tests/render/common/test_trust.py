"""Only the user decides which servers are trusted, and only TLS or loopback keeps a request confidential."""

import pytest

from kagent_render.common.trust import PROBE_HOST, is_confidential, is_trusted, trust_hint


@pytest.mark.parametrize(
    ("listed", "url", "expected"),
    [
        (None, "https://a.example", False),
        ("https://a.example", "https://A.example:443/path", True),
        ("https://A.example:443/path", "https://a.example", True),
        ("https://b.example,https://a.example", "https://a.example", True),
        ("https://a.example https://b.example", "https://a.example", True),
        ("https://b.example\nhttps://a.example", "https://a.example", True),
        ("https://a.example", "http://a.example", False),
        ("https://a.example", "https://a.example:8443", False),
        ("https://a.example", "https://sub.a.example", False),
        ("https://a.example", "https://a.example.net", False),
        ("https://a.example.net", "https://a.example", False),
        ("a.example", "https://a.example", False),
        # Neither of these has an origin, which must not make them equal.
        ("a.example", "https://b.example\\@a.example", False),
    ],
)
def test_variable_trusts_exact_origins(
    monkeypatch: pytest.MonkeyPatch, listed: str | None, url: str, expected: bool
) -> None:
    monkeypatch.delenv("KAGENT_TRUSTED_ORIGINS", raising=False)
    if listed:
        monkeypatch.setenv("KAGENT_TRUSTED_ORIGINS", listed)
    assert is_trusted(url) is expected


@pytest.mark.parametrize(("host", "expected"), [("a", True), ("b", True), ("c", True), ("d", False)])
def test_configured_urls_add_to_the_variable(
    monkeypatch: pytest.MonkeyPatch, host: str, expected: bool
) -> None:
    monkeypatch.setenv("KAGENT_TRUSTED_ORIGINS", "https://a")
    assert is_trusted(f"https://{host}", "https://b/path", "https://c") is expected


@pytest.mark.parametrize(
    ("url", "direct", "proxied"),
    [
        ("https://a.example", True, True),
        ("http://a.example", False, False),
        ("http://a.example:443", False, False),
        ("http://localhost:5000", True, False),
        ("http://127.0.0.2", True, False),
        ("http://[::1]", True, False),
        ("http://10.0.0.1", False, False),
        ("http://localhost.example", False, False),
        ("http://notlocalhost", False, False),
        ("http://127.0.0.1.example", False, False),
        ("https://a.example\\@localhost", False, False),
    ],
)
def test_request_is_confidential_with_tls_or_on_this_machine(url: str, direct: bool, proxied: bool) -> None:
    assert (is_confidential(url, proxied=False), is_confidential(url, proxied=True)) == (direct, proxied)


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_hint_names_only_the_origin_and_warns_about_plain_http(scheme: str) -> None:
    hint = trust_hint(f"{scheme}://a.example/path?token=tulip")
    assert f"`{scheme}://a.example`" in hint
    assert ("without TLS" in hint) == (scheme == "http")


def test_hint_does_not_offer_to_trust_an_ambiguous_url() -> None:
    assert "KAGENT_TRUSTED_ORIGINS" not in trust_hint("https://a.example\\@b.example")


def test_nobody_can_own_the_host_that_probes_credential_helpers() -> None:
    assert PROBE_HOST.endswith(".invalid")  # RFC 2606 reserves this domain.
