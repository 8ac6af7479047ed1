"""MkDocs hooks for the documentation site."""

import itertools
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

_LABELLED_FENCE = re.compile(r"^( *```)([a-z-]+) +(\S+)(?: shown)?$", re.MULTILINE)
_CONSOLE_BLOCK = re.compile(r'<div class="language-console .*?</div>', re.DOTALL)
_OUTPUT_LINE = re.compile(r'<span class="go">([^<]*)</span>')
_TOP_LEVEL_PAGES = ("SECURITY.md", "CHANGELOG.md")
_TOP_LEVEL_LINK = re.compile(r"\]\(\.\./((?:\.\./)*)(SECURITY\.md|CHANGELOG\.md)")
_TABLE = re.compile(r"<table>.*?</table>", re.DOTALL)
_SENTENCE_LENGTH = 60
"""A table's cell with more characters than this is taken for prose."""

_SEARCH_BOOSTS = {"guides/troubleshooting.md": 1.5, "reference/": 0.6, "design/": 0.6}
"""Weights by path. A search for "delete agent" must find the guide before the method `delete_checkpoint`."""


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the repository's security policy and changelog to the site, with their links relative to `docs`."""
    for name in _TOP_LEVEL_PAGES:
        text = (Path(config.docs_dir).parent / name).read_text(encoding="utf-8")
        files.append(File.generated(config, name.lower(), content=text.replace("](docs/", "](")))
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Adapt a page, which is written to be read in the repository, to the site."""
    for prefix, boost in _SEARCH_BOOSTS.items():
        if page.file.src_uri.startswith(prefix):
            page.meta["search"] = {"boost": boost}
    markdown = _TOP_LEVEL_LINK.sub(lambda link: f"]({link[1]}{link[2].lower()}", markdown)
    return _convert_fences(markdown)


def on_page_content(html: str, **_: object) -> str:
    """Add the markup that the style sheets need."""
    return _TABLE.sub(_label_cells, _color_diffs(html))


def _convert_fences(markdown: str) -> str:
    """Convert labelled code fences to a syntax that MkDocs accepts.

    The tests in `tests/docs` find examples by a label after the language, as in `yaml agents/model.yaml`.
    A label that is a file name becomes the block's title. Other labels are dropped.
    """

    def convert(match: re.Match[str]) -> str:
        fence, language, label = match.groups()
        return f'{fence}{language} title="{label}"' if "." in label else f"{fence}{language}"

    return _LABELLED_FENCE.sub(convert, markdown)


def _color_diffs(html: str) -> str:
    """Color the diffs that commands print, such as that of a lock. Pygments gives all output one class."""

    def color_line(line: re.Match[str]) -> str:
        style = {"+": "gi", "-": "gd", "@": "gu"}.get(line[1][:1], "go")
        return f'<span class="{style}">{line[1]}</span>'

    def color_block(block: re.Match[str]) -> str:
        # In other output, such as YAML, a line that starts with `-` is no removal.
        has_diff = re.search(r"git (diff|show)|^@@ ", _strip_tags(block[0]), re.MULTILINE)
        return _OUTPUT_LINE.sub(color_line, block[0]) if has_diff else block[0]

    return _CONSOLE_BLOCK.sub(color_block, html)


def _label_cells(match: re.Match[str]) -> str:
    """Give each cell of a table of prose its column's heading, so that a phone can stack the cells.

    Side by side, long reason codes would push their remedies off the screen. A table of figures stays as it
    is, because its readers compare the rows.
    """
    table = match[0]
    longest = max(len(_strip_tags(cell)) for cell in re.findall(r"<td\b.*?</td>", table, re.DOTALL))
    has_figures = "text-align: right" in table
    if has_figures or longest <= _SENTENCE_LENGTH:
        return table
    headings = itertools.cycle(re.findall(r"<th\b.*?</th>", table, re.DOTALL))

    def label(_: re.Match[str]) -> str:
        heading = _strip_tags(next(headings)).replace('"', "&quot;")
        return f'<td data-heading="{heading}"'

    # The theme does not style a table that has a class.
    return re.sub(r"<td\b", label, table).replace("<table>", "<table data-prose>")


def _strip_tags(html: str) -> str:
    return re.sub(r"<[^>]*>", "", html)
