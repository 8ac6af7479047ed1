"""A reply cannot control the terminal that shows it."""

import pytest

from kagent_apply.cli.views import MarkdownView


@pytest.mark.parametrize(
    "attack",
    [
        "<http://example.com/%1b]52;c;aGVsbG8=%1b%5c>",
        "[link](http://example.com/\x1b]52;c;aGVsbG8=)",
        "<http://example.com/%c2%9d52;c;aGVsbG8=%07>",
        "<http://example.com/%0dforged>",
        "&#x202e;reversed",
        "| a |\n|---|\n| <http://example.com/%1b[2J> |",
    ],
)
def test_rendered_markdown_has_no_control_characters(attack: str, capsys: pytest.CaptureFixture[str]) -> None:
    view = MarkdownView(color=False)
    view.write(f"{attack}\n\nThe end.")
    view.close()
    shown = capsys.readouterr().out
    assert "The end." in shown
    assert shown.replace("\n", "").isprintable()
