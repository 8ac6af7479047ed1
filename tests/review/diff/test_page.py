"""Test the HTML review in a real browser."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kagent_render.review.report.page import format_html
from tests.browser import browser, open_file, open_html
from tests.review.cli.review_repository import edit_everything, write_base
from tests.review.diff.builders import HOSTILE, hostile_review, review
from tests.running import run

if TYPE_CHECKING:
    from playwright.sync_api import Browser


pytestmark = pytest.mark.server


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    with browser() as instance:
        yield instance


@pytest.fixture(scope="module")
def review_page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Write the review page for a change that touches most fields."""
    directory = write_base(tmp_path_factory.mktemp("page") / "repository")
    edit_everything(directory)
    result = run("diff", "--offline", "-o", "html", cwd=directory)
    assert result.status == 0, result.err
    (directory / "review.html").write_text(result.out)
    return directory / "review.html"


@pytest.mark.parametrize(("width", "dark"), [(400, True), (1400, False)])
def test_page_fits_viewport_without_requests_or_errors(
    chromium: Browser, review_page: Path, width: int, dark: bool
) -> None:
    with open_file(chromium, review_page, width, dark=dark) as visit:
        assert (visit.requests, visit.complaints, visit.overflows()) == ([], [], False)
        assert visit.page.locator(".risk").first.is_visible()
        assert visit.page.get_by_text("Then write to everyone.").is_visible()
        background = visit.page.evaluate("getComputedStyle(document.body).backgroundColor")
        assert (background == "rgb(255, 255, 255)") is not dark


def test_each_risk_is_red_and_has_its_sentence(chromium: Browser, review_page: Path) -> None:
    risks = run("diff", "--offline", "-o", "json", cwd=review_page.parent).json["risks"]
    with open_file(chromium, review_page, 1400) as visit:
        lines = visit.page.locator("li.risk > div").all()
        for line, risk in zip(lines, risks, strict=True):
            assert line.inner_text().startswith(risk["message"].replace("`", ""))
            assert line.evaluate("line => getComputedStyle(line).color") == "rgb(180, 35, 24)"


def test_hostile_text_causes_no_requests_or_errors(chromium: Browser) -> None:
    with open_html(chromium, "", 400) as visit:
        for text in HOSTILE:
            visit.page.set_content(format_html(hostile_review(text * 30)))
            assert (visit.requests, visit.complaints, visit.overflows()) == ([], [], False), text
            assert visit.page.locator("main section").count() == 2, text


def test_rule_links_to_its_explanation(chromium: Browser, review_page: Path) -> None:
    with open_file(chromium, review_page, 1400) as visit:
        explanation = visit.page.locator("#ability")
        assert not explanation.is_visible()
        visit.page.get_by_text("[ability]").first.press("Enter")
        explanation.wait_for()


def test_empty_review_renders(chromium: Browser, tmp_path: Path) -> None:
    (tmp_path / "page.html").write_text(format_html(review(same=3)))
    with open_file(chromium, tmp_path / "page.html", 400) as visit:
        assert (visit.requests, visit.complaints, visit.overflows()) == ([], [], False)
        assert visit.page.get_by_text("No agent changed: 3 agents unchanged").is_visible()
