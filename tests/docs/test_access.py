"""Check the verbs and figures in the access control guide against the code."""

from __future__ import annotations

import re

from kagent_apply.server.auth.authn import MIN_TOKEN_CHARS
from kagent_apply.server.auth.model import Verb
from kagent_apply.server.auth.oidc import ALGORITHMS, CLOCK_SKEW_SECONDS, MAX_KEY_AGE_SECONDS, REFRESH_SECONDS
from tests.docs.markdown import read_page, sections

PAGE = read_page("docs/guides/access-control.md")


def test_every_verb_has_a_row() -> None:
    rows = re.findall(r"^\| `([a-z-]+)` \|", sections(PAGE, 2)["Authorize requests"], re.MULTILINE)
    assert rows == list(Verb)


def test_figures() -> None:
    text = re.sub(r"\s+", " ", PAGE)
    for figure in (
        f"at least {MIN_TOKEN_CHARS} characters",
        ", ".join(f"`{name}`" for name in ALGORITHMS),
        f"{CLOCK_SKEW_SECONDS} seconds",
        f"{REFRESH_SECONDS / 60:.0f} minutes",
        f"{MAX_KEY_AGE_SECONDS / 3600:.0f} hours",
    ):
        assert figure in text
