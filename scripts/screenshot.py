"""Record the review from `make demo` as the picture in the README."""

import io
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from rich.console import Console
from rich.text import Text

REPOSITORY = Path(__file__).parents[1]


def _run_review() -> str:
    render = (sys.executable, "-m", "kagent_render")
    with tempfile.TemporaryDirectory() as directory:
        shutil.copytree(REPOSITORY / "examples/abilities", directory, dirs_exist_ok=True)
        for command in (
            ("git", "init"),
            ("git", "add", "."),
            (
                "git",
                "-c",
                "user.name=demo",
                "-c",
                "user.email=demo@example.com",
                "commit",
                "-m",
                "Add agents",
            ),
            ("perl", "-pi", "-e", "s/k8s_get_events/$&, k8s_get_resources/", "agents.yaml"),
            (*render, "diff", "--color", "always"),
        ):
            result = subprocess.run(command, cwd=directory, check=True, capture_output=True, text=True)
    return result.stdout


if __name__ == "__main__":
    review = Text.from_ansi(_run_review().rstrip())
    console = Console(record=True, file=io.StringIO(), width=max(map(len, review.split())))
    console.print(review, end="\n\n")  # Without a blank line, the frame clips the last one.
    svg = console.export_svg(title="kagent-render diff", unique_id="review")
    # GitHub blocks the web fonts that rich links to.
    (REPOSITORY / "docs/images/review.svg").write_text(re.sub(r"\s*@font-face {[^}]*}", "", svg))
