"""A simulated GitHub Actions job.

`git`, `jq` and `kagent-render` are real, and `gh` is a fake that serves comments from files. Calls to `gh`
and `kagent-render diff` are recorded.
"""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.sources.git_repositories import ENVIRONMENT, git
from tests.support import REPOSITORY, find_program

ACTION = REPOSITORY / "action"

_GH = """\
#!/usr/bin/env bash
# Record the arguments and request body, and serve pages of comments.
set -euo pipefail
call=$(mktemp "$GH/call.XXXXXX")
printf '%s\\0' "$@" > "$call"
query=
for argument in "$@"; do
  case $argument in
    body=@*) cp "${argument#body=@}" "$call.body" ;;
    .\\[\\]*) query=$argument ;;
  esac
done
mv "$call" "$GH/$(printf '%03d' "$(ls "$GH" | grep -c '^[0-9]*$' || true)")"
if [ -e "$call.body" ]; then mv "$call.body" "$GH/body"; fi
if [[ " $* " == *" $GH_REJECTS "* ]]; then
  echo "gh: Resource not accessible by integration (HTTP 403)" >&2
  exit 1
fi
if [ -n "$query" ]; then for page in "$GH"/../pages/*.json; do jq -r "$query" "$page"; done; fi
"""

_KAGENT_RENDER = """\
#!/usr/bin/env bash
if [ "$1" = diff ]; then
  printf '%s\\0' "$@" >> "$DIFF/calls"
  printf '\\0' >> "$DIFF/calls"
  if [ -e "$DIFF/status" ]; then exit "$(cat "$DIFF/status")"; fi
fi
exec "$KAGENT_RENDER" "$@"
"""


@dataclass(frozen=True)
class Job:
    """A job's checkout and inputs. `directory` contains its outputs and the fake programs."""

    directory: Path
    checkout: Path
    inputs: dict[str, str] = field(default_factory=dict)

    def run(self, script: str, *arguments: str, **env: str) -> subprocess.CompletedProcess[str]:
        """Run one of the action's scripts."""
        return subprocess.run(
            [str(ACTION / script), *arguments],
            cwd=self.checkout,
            env={**self._environment, **self.inputs, **env},
            capture_output=True,
            text=True,
        )

    @property
    def _environment(self) -> Mapping[str, str]:
        programs = (self.directory / "bin", Path(find_program("jq")).parent, os.environ["PATH"])
        return {
            **ENVIRONMENT,
            "PATH": os.pathsep.join(map(str, programs)),
            "XDG_CACHE_HOME": os.environ["XDG_CACHE_HOME"],
            "RUNNER_TEMP": str(self.directory / "temp"),
            "GITHUB_OUTPUT": str(self.directory / "output"),
            "GITHUB_STEP_SUMMARY": str(self.directory / "summary"),
            "GITHUB_REPOSITORY": "owner/repository",
            "GH": str(self.directory / "gh"),
            "GH_REJECTS": "nothing",
            "DIFF": str(self.directory / "diff"),
        }

    @property
    def summary(self) -> str:
        """The content of the job summary."""
        return (self.directory / "summary").read_text()

    @property
    def outputs(self) -> dict[str, str]:
        """The outputs of the steps."""
        path = self.directory / "output"
        return dict(line.split("=", 1) for line in path.read_text().splitlines()) if path.exists() else {}

    @property
    def calls(self) -> list[list[str]]:
        """The arguments of each call of `gh`."""
        return [_arguments(path.read_text()) for path in sorted((self.directory / "gh").glob("[0-9]*"))]

    @property
    def diffs(self) -> list[list[str]]:
        """The arguments of each call of `kagent-render diff`."""
        path = self.directory / "diff/calls"
        return [_arguments(call) for call in path.read_text().split("\0\0")[:-1]] if path.exists() else []

    @property
    def body(self) -> str:
        """The body of the most recently posted comment."""
        return (self.directory / "gh/body").read_text()

    def comment(self, *pages: list[dict[str, Any]]) -> None:
        """Set the pull request's existing comments."""
        for number, page in enumerate(pages):
            (self.directory / f"pages/{number}.json").write_text(json.dumps(page))

    def fails(self, status: int) -> None:
        """Make `kagent-render diff` exit with `status`."""
        (self.directory / "diff/status").write_text(str(status))


def open_job(directory: Path, checkout: Path, program: Path) -> Job:
    """Set up a job whose review only reports, with `program` as `kagent-render`."""
    for name in ("bin", "temp", "gh", "pages", "diff"):
        (directory / name).mkdir(parents=True)
    for name, text in (("gh", _GH), ("kagent-render", _KAGENT_RENDER)):
        path = directory / "bin" / name
        path.write_text(text)
        path.chmod(0o755)
    (directory / "summary").touch()
    job = Job(directory, checkout, {**_INPUTS, "HEAD_COMMIT": git(checkout, "rev-parse", "topic")})
    job.inputs["KAGENT_RENDER"] = str(program)
    job.comment([])
    return job


_INPUTS = {
    "INPUT_PATH": ".",
    "INPUT_STRICT": "false",
    "INPUT_BASE": "",
    "INPUT_OUTPUT_BRANCH": "",
    "INPUT_FAIL_ON": "never",
    "INPUT_APPROVAL_LABEL": "approved",
    "PULL_LABEL_ADDED": "",
    "PULL_LABELED_BY": "reviewer",
    "PULL_RETARGETED": "false",
    "PULL_AUTHOR": "author",
    "INPUT_COMMENT": "true",
    "COMMENT_AUTHOR": "github-actions[bot]",
    "PULL_REQUEST": "7",
    "BASE_COMMIT": "HEAD",
}


def _arguments(text: str) -> list[str]:
    return text.removesuffix("\0").split("\0")
