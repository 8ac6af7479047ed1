"""Tests for validating committed egress rules."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from syrupy.assertion import SnapshotAssertion

from kagent_render.compiler.targets.ateapi_validation import read_rules, read_template
from kagent_render.compiler.targets.base import SchemaViolation
from tests.compiler.targets.templates import ABSENT, RULES, TEMPLATE, with_field


def violations(rules: Any) -> list[SchemaViolation]:
    read = read_rules(rules)
    assert isinstance(read, list), "expected validation errors"
    return read


def https(host: str, *ports: int) -> dict[str, Any]:
    return {"https": {"hostnames": [host], **({"ports": {"numbers": list(ports)}} if ports else {})}}


def http(host: str, *ports: int) -> dict[str, Any]:
    return {"http": https(host, *ports)["https"]}


def all_ports(host: str) -> dict[str, Any]:
    return {"https": {"hostnames": [host], "ports": {"all": {}}}}


def headers(count: int) -> list[dict[str, Any]]:
    return [{"header": f"h{index}", "credentialUri": "ate-secret://k8s.io/a"} for index in range(count)]


def test_rules_round_trip() -> None:
    read = read_rules(RULES)
    assert not isinstance(read, list)
    assert MessageToDict(read)["rules"] == RULES


def test_validates_golden_egress_policy() -> None:
    document = {**TEMPLATE, "goldenEgressPolicy": {"rules": [https("API.example.com")]}}
    read = read_template(document)
    assert isinstance(read, list)
    assert [violation.path for violation in read] == ["goldenEgressPolicy.rules[0].https.hostnames[0]"]


EFFECTS = "0.https.effects.replaceHeaders"
ERRORS: dict[str, tuple[str, Any, str]] = {
    "not a list": ("", {}, ""),
    "null": ("", None, ""),
    "null rule": ("0", None, "[0]"),
    "obsolete injectStaticHeaders": (
        "0.https.effects",
        {"injectStaticHeaders": []},
        "[0].https.effects.injectStaticHeaders",
    ),
    "obsolete all": ("0", {"all": {}}, "[0].all"),
    "obsolete cidrs": ("0", {"cidrs": {}}, "[0].cidrs"),
    "no protocol": ("0", {}, "[0]"),
    "two protocols": ("1.https", {"hostnames": ["a.dev"]}, "[1]"),
    "no host": ("0.https.hostnames", [], "[0].https.hostnames"),
    "duplicate host": ("0.https.hostnames", ["a.dev", "a.dev"], "[0].https.hostnames[1]"),
    "both kinds of ports": ("1.http.ports.all", {}, "[1].http.ports"),
    "empty ports": ("1.http.ports", {}, "[1].http.ports"),
    "duplicate port": ("1.http.ports.numbers", [80, 80], "[1].http.ports.numbers[1]"),
    "port zero": ("1.http.ports.numbers", [0], "[1].http.ports.numbers[0]"),
    "17 ports": ("1.http.ports.numbers", [*range(1, 18)], "[1].http.ports.numbers"),
    "TLS without ports": ("2.tlsPassthrough.ports", ABSENT, "[2].tlsPassthrough.ports"),
    "effects on TLS": ("2.tlsPassthrough.effects", {}, "[2].tlsPassthrough.effects"),
    "no effect": (EFFECTS, [], "[0].https.effects.replaceHeaders"),
    "17 headers": (EFFECTS, headers(17), "[0].https.effects.replaceHeaders"),
    "duplicate header": (
        f"{EFFECTS}.1.header",
        "Authorization",
        "[0].https.effects.replaceHeaders[1].header",
    ),
    "header injection": (f"{EFFECTS}.0.header", "a: b\r\nc", "[0].https.effects.replaceHeaders[0].header"),
    "missing credential": (f"{EFFECTS}.0.credentialUri", ABSENT, "[0].https.effects.replaceHeaders[0]"),
    "literal credential": (
        f"{EFFECTS}.0.credentialUri",
        "sk-ant-000",
        "[0].https.effects.replaceHeaders[0].credentialUri",
    ),
    "token lifetime too long": (
        f"{EFFECTS}.1.actorJwt.expirationSeconds",
        18_000,
        "[0].https.effects.replaceHeaders[1].actorJwt.expirationSeconds",
    ),
}


@pytest.mark.parametrize(("path", "value", "error_path"), ERRORS.values(), ids=ERRORS)
def test_rejects_invalid_rule(path: str, value: Any, error_path: str, snapshot: SnapshotAssertion) -> None:
    (violation,) = violations(with_field(RULES, path, value))
    assert violation.path == error_path
    assert violation.message == snapshot
    assert "sk-ant-000" not in violation.message + violation.hint


@pytest.mark.parametrize("host", ["a", "a.dev", "*.a.dev", "*", "xn--bcher-kva.example", "1.a"])
def test_accepts_valid_host(host: str) -> None:
    assert not isinstance(read_rules([https(host)]), list)


HOSTS = [
    "",
    "A.dev",
    "a.dev.",
    "a..dev",
    "*a.dev",
    "a.*.dev",
    "*.*.dev",
    "**",
    "10.0.0.1",
    "::1",
    "a.dev:443",
]


@pytest.mark.parametrize("host", [*HOSTS, "https://a.dev", "a.dev/x", "a dev", "bücher.example", "a.dev\n"])
def test_rejects_invalid_host(host: str) -> None:
    assert [violation.path for violation in violations([https(host)])] == ["[0].https.hostnames[0]"]


OVERLAPPING = {
    "same rule twice": [https("a.dev"), https("a.dev")],
    "one port of several": [https("a.dev", 443, 8443), https("a.dev", 8443)],
    "default and explicit port": [https("a.dev"), https("a.dev", 443)],
    "two protocols on one port": [http("a.dev", 8080), https("a.dev", 8080)],
    "all ports twice": [all_ports("a.dev"), all_ports("a.dev")],
    "same pattern": [https("*.a.dev"), https("*.a.dev")],
}


@pytest.mark.parametrize("rules", OVERLAPPING.values(), ids=OVERLAPPING)
def test_rejects_overlapping_rules(rules: list[Any]) -> None:
    (violation,) = violations(rules)
    assert violation.path.startswith("[1].")
    assert violation.path.endswith(".hostnames[0]")


RANKED = {
    "two ports": [https("a.dev", 443), https("a.dev", 8443)],
    "default HTTP and HTTPS ports": [http("a.dev"), https("a.dev")],
    "one port and every port": [https("a.dev"), all_ports("a.dev")],
    "name and a pattern": [https("b.a.dev"), https("*.a.dev"), https("*")],
}


@pytest.mark.parametrize("rules", RANKED.values(), ids=RANKED)
def test_accepts_rules_with_different_specificity(rules: list[Any]) -> None:
    assert not isinstance(read_rules(rules), list)


def test_limits_rule_count(snapshot: SnapshotAssertion) -> None:
    rules = [https(f"h{index}.dev") for index in range(257)]
    assert not isinstance(read_rules(rules[:256]), list)
    (violation,) = violations(rules)
    assert violation.message == snapshot
