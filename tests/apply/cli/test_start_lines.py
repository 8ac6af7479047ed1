"""What a server says first: lines for people at a terminal, else one line of the log."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_apply.cli.serve import print_banner, summarize_settings
from kagent_apply.settings.loader import load_settings

TLS = {"tls_cert": "/c", "tls_key": "/k", "tokens": "/t", "listen": "0.0.0.0:8084"}
STATE = Path("/state")


def summarize(**flags: Any) -> dict[str, str]:
    settings, _ = load_settings(flags, {}, None)
    return dict(summarize_settings(settings, STATE))


@pytest.mark.parametrize(
    ("flags", "name", "text"),
    [
        ({}, "store", "/state/store.sqlite"),
        ({"store": "postgresql://ann:hunter2@db/kagent"}, "store", "PostgreSQL"),
        ({"repo": "https://ann:hunter2@git.example.com/a"}, "repository", "https://git.example.com/a"),
        ({"ref": "a\x1b[2Jb"}, "ref", "a�[2Jb"),
    ],
)
def test_banner_is_sanitized(flags: dict[str, Any], name: str, text: str) -> None:
    assert summarize(**flags)[name] == text


@pytest.mark.parametrize(
    "flags",
    [{"poll": "2.5"}, {"echo": True}, {"commands": "c.yaml"}, {"substrate": "dns:///s:1", **TLS}],
    ids=["default", "echo", "commands", "remote"],
)
def test_terminal_banner(
    flags: dict[str, Any], capsys: pytest.CaptureFixture[str], snapshot: SnapshotAssertion
) -> None:
    print_banner(load_settings(flags, {}, None)[0], STATE, interactive=True)
    assert capsys.readouterr().err == snapshot


def test_non_interactive_banner_is_one_log_line(
    caplog: pytest.LogCaptureFixture, capsys: pytest.CaptureFixture[str]
) -> None:
    with caplog.at_level(logging.INFO, "kagent_apply"):
        print_banner(load_settings({}, {}, None)[0], STATE, interactive=False)
    (record,) = caplog.records
    assert (record.getMessage(), vars(record)["ref"]) == ("serving", "HEAD")
    assert capsys.readouterr().err == ""
