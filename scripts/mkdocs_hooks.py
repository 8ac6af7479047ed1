"""MkDocs hooks for the documentation site."""

import re

_LABELLED_FENCE = re.compile(r"^( *```)([a-z-]+) +(\S+)(?: shown)?$", re.MULTILINE)


def on_page_markdown(markdown: str, **_: object) -> str:
    """Convert labelled code fences to a syntax that MkDocs accepts.

    The tests in `tests/docs` find examples by a label after the language, as in `yaml agents/model.yaml`.
    A label that is a file name becomes the block's title. Other labels are dropped.
    """

    def convert(match: re.Match[str]) -> str:
        fence, language, label = match.groups()
        return f'{fence}{language} title="{label}"' if "." in label else f"{fence}{language}"

    return _LABELLED_FENCE.sub(convert, markdown)
