"""Open generated pages in Chromium and record their network requests and console messages."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from tests.support import skip_or_fail

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page, Route


_FLAGS = (
    "--headless",
    "--disable-gpu",
    "--no-first-run",
    "--disable-sync",
    "--disable-background-networking",
    "--disable-component-update",
)


@dataclass
class Visit:
    """An open page. `requests` excludes the request for the page itself."""

    page: Page
    requests: list[str] = field(default_factory=list)
    complaints: list[str] = field(default_factory=list)

    def overflows(self) -> bool:
        """Return whether the page scrolls horizontally."""
        return bool(
            self.page.evaluate("document.documentElement.scrollWidth > document.documentElement.clientWidth")
        )


def chromium() -> str:
    """Return the path of the Chromium executable."""
    found = shutil.which("chromium") or shutil.which("chromium-browser")
    if found is None:
        skip_or_fail("no `chromium` on PATH to open pages")
    return str(found)


@contextmanager
def browser() -> Iterator[Browser]:
    """Run a headless browser."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        opened = playwright.chromium.launch(executable_path=chromium(), args=list(_FLAGS))
        try:
            yield opened
        finally:
            opened.close()


@contextmanager
def open_file(opened: Browser, file: Path, width: int, *, dark: bool = False) -> Iterator[Visit]:
    """Open a file in a window `width` pixels wide. Block and record all other requests."""
    address = file.resolve().as_uri()
    with _window(opened, width, dark, address) as visit:
        visit.page.goto(address)
        yield visit


@contextmanager
def open_html(opened: Browser, text: str, width: int = 1_400, *, dark: bool = False) -> Iterator[Visit]:
    """Open an HTML string. Block and record all requests."""
    with _window(opened, width, dark) as visit:
        visit.page.set_content(text)
        yield visit


@contextmanager
def _window(opened: Browser, width: int, dark: bool, allowed: str = "") -> Iterator[Visit]:
    context = opened.new_context(
        viewport={"width": width, "height": 900}, color_scheme="dark" if dark else "light"
    )
    visit = Visit(context.new_page())

    def handle_request(route: Route) -> None:
        url = route.request.url
        if url == allowed:
            route.continue_()
            return
        visit.requests.append(url)
        route.abort()

    context.route("**/*", handle_request)
    visit.page.on("console", lambda message: visit.complaints.append(message.text))
    visit.page.on("pageerror", lambda error: visit.complaints.append(str(error)))
    try:
        yield visit
    finally:
        context.close()
