"""MkDocs hooks for the documentation site."""

import re

_LABELLED_FENCE = re.compile(r"^( *```)([a-z-]+) +(\S+)(?: shown)?$", re.MULTILINE)
_CONSOLE_BLOCK = re.compile(r'<div class="language-console .*?</div>', re.DOTALL)
_OUTPUT_LINE = re.compile(r'<span class="go">([^<]*)</span>')


def on_page_markdown(markdown: str, **_: object) -> str:
    """Convert labelled code fences to a syntax that MkDocs accepts.

    The tests in `tests/docs` find examples by a label after the language, as in `yaml agents/model.yaml`.
    A label that is a file name becomes the block's title. Other labels are dropped.
    """

    def convert(match: re.Match[str]) -> str:
        fence, language, label = match.groups()
        return f'{fence}{language} title="{label}"' if "." in label else f"{fence}{language}"

    return _LABELLED_FENCE.sub(convert, markdown)


def on_page_content(html: str, **_: object) -> str:
    """Color the diffs that commands print, such as that of a lock. Pygments gives all output one class."""

    def color_line(line: re.Match[str]) -> str:
        style = {"+": "gi", "-": "gd", "@": "gu"}.get(line[1][:1], "go")
        return f'<span class="{style}">{line[1]}</span>'

    def color_block(block: re.Match[str]) -> str:
        # In other output, such as YAML, a line that starts with `-` is no removal.
        has_diff = re.search(r"git (diff|show)|^@@ ", re.sub(r"<[^>]*>", "", block[0]), re.MULTILINE)
        return _OUTPUT_LINE.sub(color_line, block[0]) if has_diff else block[0]

    return _CONSOLE_BLOCK.sub(color_block, html)
