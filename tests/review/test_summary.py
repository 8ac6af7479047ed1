"""The line that stands for the diff of a configuration file."""

import pytest

from kagent_render.review.summary import diff_settings

ENV = "env:\n- name: A\n  value: one\n- name: B\n  value: two\n"


@pytest.mark.parametrize(
    ("old", "new", "text"),
    [
        ("image:\n  tag: 1", "image:\n  tag: 2", "image.tag 1 → 2"),
        (ENV, ENV.replace("one", "three"), "env.A one → three"),
        ("args:\n- --read-only\n- -v", "args:\n- -v", "removes args --read-only"),
        ("a: 1\nb: 2", "b: 2\nc: 3", "adds c 3; removes a 1"),
        ('x = {\n  size = "s"\n}', 'x = {\n  size = "m"\n}', 'x.size "s" → "m"'),
    ],
)
def test_short_diff_is_replaced(old: str, new: str, text: str) -> None:
    patch = diff_settings(old, new)
    assert (patch.summary, patch.is_summarized) == (text, True)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", "a: 1\nb: 1\nc: 1\nd: 1\ne: 1"),
        ("args:\n- one\n- two", "args:\n- two\n- one"),
        ("a: 1", "a: " + "long " * 30),
        ("password: tulip", "password: tulips"),
        ("", "OTEL_EXPORTER_OTLP_HEADERS: x-team=tulip"),
        ("", "- op: add\n  path: /spec/password\n  value: tulip"),
        ("", 'variable "api_key" {\n  default = "tulip"\n}'),
        ("", 'variable "word" {\n  default = "tulip"\n  sensitive = true\n}'),
        ("", "- op: add\n  value: tulip\n  path: /spec/password"),
        ("a: 1\ndeny:\n  who: x", "a: 2\nallow:\n  who: x"),
        ("a: 1\nscript: |\n  run", "a: 2\nscript: |\n  #!/bin/other\n  run"),
    ],
)
def test_diff_is_kept_if_it_says_more(old: str, new: str) -> None:
    patch = diff_settings(old, new)
    assert not patch.is_summarized
    assert "tulip" not in str(patch)


RELEASE = 'resource "helm_release" "main" {\n  chart = "kagent"\n}'
AGENT = "apiVersion: v1\nkind: Agent\nmetadata:\n  namespace: shop\n  name: clerk"


SWITCHES = 'set {\n  name = "a"\n  value = %s\n}\nset {\n  name = "b"\n  value = %s\n}'
IMAGES = (
    "ui:\n  a: 1\n  b: 1\n  c: 1\n  image:\n    tag: 5\napi:\n  a: 1\n  b: 1\n  c: 1\n  image:\n    tag: 6"
)


@pytest.mark.parametrize(
    ("old", "new", "text"),
    [
        ("ui:\n  replicas: 0\na: 1", "a: 1", "no longer sets ui (replicas 0)"),
        (f"run: {'step ' * 30}slow", f"run: {'step ' * 30}fast", "run slow → fast"),
        ("a: 1", "a: 1\ntoolNames:\n- get_a\n- delete_a", "adds toolNames delete_a get_a"),
        ("", RELEASE, "installs kagent; adds helm_release main"),
        ("", RELEASE.replace("kagent", "kagent-crds"), "adds helm_release main"),
        (RELEASE, RELEASE.replace(" =", "   ="), "changes only comments or formatting"),
        ('password = "tulip"', 'password  = "tulips"', "changes password"),
        (SWITCHES % ("on", "off"), SWITCHES % ("off", "on"), "a on → off; b off → on"),
        ("args:\n- a", "args:\n- a\n- --b\n- y\n- --c\n- y", "adds args --b y --c y"),
        ("notes: |\n  # never", "notes: |\n  # always", "see its diff"),
        ("", AGENT, "adds Agent clerk"),
        (AGENT, "", "deletes Agent clerk"),
        (IMAGES, IMAGES.replace("5", "7").replace("6", "8"), "ui.image.tag 5 → 7; api.image.tag 6 → 8"),
        (IMAGES, IMAGES.replace("a: 1", "a: 2"), "ui.a, api.a 1 → 2"),
        ("baseURL: a.example", "baseUrl: a.example", "moves baseURL to baseUrl"),
        (ENV, ENV + "- name: C\n  value: three", "adds env.C three"),
        ("prompt: |\n  Rule: be kind", "prompt: |\n  Rule: be brief", "changes prompt"),
        ("prompt: |\n  # Be kind", "prompt: |\n  # Be brief", "changes prompt"),
        ('a: "b # c"', 'a: "b # d"', 'a "b # c" → "b # d"'),
        ("a: 1", "a: 1\nselector:", "see its diff"),
    ],
)
def test_file_is_summarized(old: str, new: str, text: str) -> None:
    assert diff_settings(old, new).summary == text
