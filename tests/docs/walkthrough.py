"""Follow a documentation page as a reader would. Run this module to record the output that pages show.

Every page that has a `console` block is followed from top to bottom, in one shell session. The words after a
code block's language say what to do with it:

| Block                          | Action                                                                   |
|--------------------------------|--------------------------------------------------------------------------|
| `console`                      | Run each `$ ` command. It must succeed, and print the lines below it.    |
| `console fails`                | The same, but the last command must fail.                                |
| `console server`               | Start a server, whose log is shown up to its line `ready on`.            |
| `yaml agents/model.yaml`       | Save the file. Any language works.                                       |
| `diff agents/model.yaml`       | Edit the file. The old lines must occur in it exactly once.              |
| `yaml agents/model.yaml shown` | Compare the block with the file, which an earlier step created.          |
| `sh`, or a block without a path | Nothing. Use `sh` only for commands that need a cluster or an account.  |

Two kinds of comment hold steps that the reader does not see. `<!-- setup: COMMANDS -->` does what the page
has told the reader to do in words, and `<!-- wait: TEXT -->` waits until the server has logged that text.

In output and in shown files, a line that is only `…` stands for any number of lines. To add an example, write
its commands without output, run `python -m tests.docs.walkthrough PAGE`, and then shorten what is too long.
"""

from __future__ import annotations

import difflib
import re
import sys
import textwrap
from collections.abc import Iterator

from tests.docs.embedded import EXAMPLES, PAGES
from tests.docs.markdown import apply_diff, read_page
from tests.docs.services import SERVICES
from tests.docs.shell import Shell, open_shell
from tests.support import REPOSITORY

_ELISION = "…\n"
_STEP = re.compile(
    r"""
      ^(?P<indent>\ *)```(?P<info>[^\n]*)\n(?P<body>.*?)^(?P=indent)```$
    | <!--\ (?P<directive>setup|wait):\s(?P<argument>.*?)\s-->
    """,
    re.MULTILINE | re.DOTALL | re.VERBOSE,
)
# These differ between two runs, so any value matches any other.
_VOLATILE = re.compile(
    r"""
      \d{4}-\d\d-\d\d[T\ ]\d\d:\d\d[\d:.]*Z?    # a time, such as 2026-01-05T12:00:00.000Z
    | \ *\b\d+(\.\d+)?\ ?m?s\b\ *               # a duration, such as 0.3 s, with the padding of its column
    | 127\.0\.0\.1:\d{5}                        # a port that the system chose
    | (?<=/kagent-apply/)[\w-]+-[0-9a-f]{12}    # a project's state directory, named after a hash of its path
    """,
    re.VERBOSE,
)


def walkthrough_pages() -> list[str]:
    """Return the pages that have commands to run."""
    return [name for name in ("README.md", *PAGES) if "```console" in read_page(name)]


def follow_page(name: str, shell: Shell) -> str:
    """Carry out every step of a page, and return the page with the output that the steps really gave.

    Raises:
        AssertionError: A command had the wrong exit status, or a diff did not apply.
    """
    if name in SERVICES:
        SERVICES[name](shell)

    def follow_step(step: re.Match[str]) -> str:
        if step["directive"] == "setup":
            status, output = shell.run(f"set -e\n{step['argument']}")
            assert status == 0, f"{step[0]}\n{output}"
            return step[0]
        if step["directive"] == "wait":
            shell.wait_for_log(step["argument"])
            return step[0]
        # A block is indented when it belongs to an item of a list.
        indent = step["indent"]
        body = _follow_block(step["info"].split(), re.sub(rf"(?m)^{indent}", "", step["body"]), shell)
        return f"{indent}```{step['info']}\n{textwrap.indent(body, indent)}{indent}```"

    return _STEP.sub(follow_step, read_page(name))


def _follow_block(info: list[str], body: str, shell: Shell) -> str:
    """Do what a code block says, and return the text that it should have."""
    match info:
        case ["console"]:
            return _run_commands(body, shell, last_fails=False)
        case ["console", "fails"]:
            return _run_commands(body, shell, last_fails=True)
        case ["console", "server"]:
            ((command, shown),) = split_commands(body)
            return f"$ {command}{update_output(shown, shell.start_server(command))}"
        case ["console", *_]:
            raise AssertionError(f"unknown kind of block: {info}")
        case [_, path, "shown"]:
            return update_output(body, shell.to_page((shell.directory / path).read_text()))
        case ["diff", path]:
            file = shell.directory / path
            file.write_text(apply_diff(file, shell.to_real(body)))
        # A block that quotes a file of this repository is kept current by `embedded.py`.
        case [_, path] if not path.startswith(EXAMPLES):
            shell.write(path, body)
    return body


def _run_commands(body: str, shell: Shell, *, last_fails: bool) -> str:
    commands = list(split_commands(body))
    recorded = ""
    for number, (command, shown) in enumerate(commands, start=1):
        status, output = shell.run(command)
        should_fail = last_fails and number == len(commands)
        assert (status != 0) == should_fail, f"$ {command}exited with status {status}:\n{output}"
        recorded += f"$ {command}{update_output(shown, output)}"
    return recorded


def split_commands(body: str) -> Iterator[tuple[str, str]]:
    """Yield each command of a `console` block, without its prompt, and the output that is shown for it."""
    for part in re.split(r"^\$ ", body, flags=re.MULTILINE)[1:]:
        first, *lines = part.splitlines(keepends=True)
        command = first
        while lines and _continues(command):
            command += lines.pop(0)
        yield command, "".join(lines)


def _continues(command: str) -> bool:
    """Return whether the command goes on in the next line: after a backslash or a pipe, or inside quotes."""
    unquoted = re.sub(r"""'[^']*'|"[^"]*\"""", "", command)
    return unquoted.endswith(("\\\n", "|\n")) or "'" in unquoted or '"' in unquoted


def matches_output(shown: str, real: str) -> bool:
    """Return whether `real` is what a page shows, apart from times, durations and the lines it leaves out."""
    excerpts = re.split(f"(?m)^{_ELISION}", _VOLATILE.sub("<time>", shown))
    pattern = r"(?:.*\n)*?".join(re.escape(excerpt) for excerpt in excerpts)
    return re.fullmatch(pattern, _VOLATILE.sub("<time>", real)) is not None


def update_output(shown: str, real: str) -> str:
    """Return the output that a page should show, leaving out the same parts as it does now."""
    if matches_output(shown, real):
        return shown
    real_lines = real.splitlines(keepends=True)
    updated = []
    for excerpt in re.split(f"(?m)^{_ELISION}", shown):
        updated.append(_find_most_similar(excerpt, real_lines))
    shortened = _ELISION.join(updated)
    # If the output changed so much that the excerpts no longer fit, the author must choose them again.
    return shortened if matches_output(shortened, real) else real


def _find_most_similar(excerpt: str, lines: list[str]) -> str:
    """Return the consecutive lines that are most like the excerpt, and as many."""
    length = excerpt.count("\n")
    candidates = ["".join(lines[start : start + length]) for start in range(len(lines) - length + 1)]
    closest = difflib.get_close_matches(excerpt, candidates, n=1, cutoff=0)
    return closest[0] if closest else ""


def record(names: list[str]) -> None:
    """Write the real output into each page."""
    for name in names:
        print(f"Recording {name}")
        with open_shell() as shell:
            text = follow_page(name, shell)
        (REPOSITORY / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    record(sys.argv[1:] or walkthrough_pages())
