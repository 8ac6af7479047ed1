"""Run one section of "Try it with Substrate", and check that it prints what the guide shows.

The job `substrate` of the `compatibility` workflow has a step for each section, so that it tests what a
reader would type. Each `sh` block is run. If a `text` block follows it, each of that block's lines must be a
line of the commands' standard output. A task can complete although a sub-agent failed, so the exit status
alone would not show that the agents work.

Usage: python -m scripts.trial_commands SECTION
"""

import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

_GUIDE = Path(__file__).parents[1] / "docs/guides/trial.md"


@dataclass
class Step:
    """A block of commands, and the output that the guide shows for it, if any."""

    commands: str
    output: str = ""


def read_steps(title: str) -> list[Step]:
    """Return the steps of the section with this third-level heading. Exit if it has none."""
    after_heading = _GUIDE.read_text(encoding="utf-8").partition(f"\n### {title}\n")[2]
    section = after_heading.partition("\n##")[0]
    steps = []
    for language, text in re.findall(r"^```(sh|text)\n(.*?)^```$", section, re.MULTILINE | re.DOTALL):
        if language == "sh":
            steps.append(Step(text))
        else:
            steps[-1].output += text
    if not steps:
        sys.exit(f'error: the trial guide has no commands under "{title}"')
    return steps


def run_step(step: Step) -> None:
    """Run a step, and show its output as it arrives. Exit if a command fails or a line is missing."""
    printed = []
    command = ["bash", "-euvo", "pipefail", "-c", step.commands]
    with subprocess.Popen(command, stdout=subprocess.PIPE, encoding="utf-8", errors="replace") as process:
        assert process.stdout
        for line in process.stdout:
            print(line, end="", flush=True)
            printed.append(line.rstrip())
    if process.returncode:
        sys.exit(f"error: the last command exited with {process.returncode}")
    for line in step.output.splitlines():
        if line and line not in printed:
            sys.exit(f"error: the output lacks this line, which the guide shows: {line}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    for section_step in read_steps(sys.argv[1]):
        run_step(section_step)
