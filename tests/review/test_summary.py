"""The line that stands for the diff of a configuration file."""

import pytest

from kagent_render.review.changes import ChangeKind, Patch
from kagent_render.review.summary import summarize_diff, summarize_files
from kagent_render.review.textdiff import config_diff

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
    assert summarize_diff(config_diff(old, new)) == (text, True)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", "a: 1\nb: 1\nc: 1\nd: 1\ne: 1"),
        ("a: 1", "a: " + "long " * 30),
        ("password: tulip", "password: tulips"),
        ("a: 1\ndeny:\n  who: x", "a: 2\nallow:\n  who: x"),
        ("a: 1\nscript: |\n  run", "a: 2\nscript: |\n  #!/bin/other\n  run"),
    ],
)
def test_diff_is_kept_if_it_says_more(old: str, new: str) -> None:
    summary = summarize_diff(config_diff(old, new))
    assert not summary.is_complete
    assert "tulip" not in summary.text


RELEASE = 'resource "helm_release" "main" {\n  chart = "kagent"\n}'
AGENT = "apiVersion: v1\nkind: Agent\nmetadata:\n  namespace: shop\n  name: clerk"


@pytest.mark.parametrize(
    ("path", "old", "new", "text"),
    [
        ("a.tf", None, RELEASE, "installs kagent; adds helm_release main"),
        ("a.tf", None, RELEASE.replace("kagent", "kagent-crds"), "adds helm_release main"),
        ("a.tf", RELEASE, RELEASE.replace(" =", "   ="), "changes only whitespace"),
        ("a.tf", 'password = "tulip"', 'password  = "tulips"', "changes password"),
        ("a.yaml", "a:\n  b: 1", "a:\nb: 1", "adds b 1; removes a.b 1"),
        ("a.yaml", None, AGENT, "adds Agent clerk"),
        ("a.yaml", AGENT, None, "deletes Agent clerk"),
    ],
)
def test_unread_file_is_summarized(path: str, old: str | None, new: str | None, text: str) -> None:
    patch = Patch(path, ChangeKind.between(old, new), config_diff(old or "", new or ""))
    assert summarize_files([patch]) == text
