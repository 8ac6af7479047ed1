"""Ask Git what a commit of the working tree would hold."""

from __future__ import annotations

import tempfile
from pathlib import Path, PurePosixPath
from typing import Final

from kagent_render.sources.git.command import GitRunner

_DEFAULT_BRANCHES: Final = ("refs/remotes/origin/HEAD", "refs/heads/main", "refs/heads/master")
_LIST_FILES: Final = ("-c", "core.fsmonitor=false", "--literal-pathspecs", "ls-files")


def list_files(repository: Path, directory: str = "") -> tuple[set[str], set[str]]:
    """Return the tracked files below a directory, and the untracked ones that are not ignored.

    Raises:
        GitCommandError: Git is missing, or `repository` is not a working tree.
    """
    git, tracked, new = GitRunner(repository), set[str](), set[str]()
    listing = git.run(*_LIST_FILES, "-tzco", "--exclude-standard", "--", directory or ".").text
    for line in listing.split("\0")[:-1]:
        state, _, path = line.partition(" ")
        (new if state == "?" else tracked).add(path)
    # A branch could edit `.gitignore` to get at the user's `prod.env`, so the default branch's counts too.
    if new:
        for commit in set(git.run("for-each-ref", "--format=%(objectname)", *_DEFAULT_BRANCHES).text.split()):
            new -= _select_ignored(git, commit, new)
    return tracked, new


def _select_ignored(git: GitRunner, commit: str, paths: set[str]) -> set[str]:
    """Return the paths that the `.gitignore` files of a commit match."""
    names: set[str] = set()
    for path in paths:
        names.update(str(parent / ".gitignore") for parent in PurePosixPath(path).parents)
    committed = git.run("ls-tree", "-rz", "--name-only", commit).text.split("\0")
    with tempfile.TemporaryDirectory() as copy:
        for name in names.intersection(committed):
            Path(copy, name).parent.mkdir(parents=True, exist_ok=True)
            # In a hostile commit, the name may be that of a submodule, which has no content.
            Path(copy, name).write_bytes(
                git.run("cat-file", "blob", f"{commit}:./{name}", accept=None).stdout
            )
        # `./` keeps a name that starts with a colon from being read as a pattern.
        query = "".join(f"./{path}\0" for path in paths).encode(errors="surrogateescape")
        arguments = f"--work-tree={copy}", "check-ignore", "--no-index", "-z", "--stdin"
        ignored = git.run(*arguments, stdin=query, accept=None).text
    return {path.removeprefix("./") for path in ignored.split("\0")}


def convert_line_endings(repository: Path, path: str, data: bytes) -> bytes:
    """Return a file's `data` as Git would store it under `core.autocrlf` and `.gitattributes`."""
    git, converted = GitRunner(repository), data.replace(b"\r\n", b"\n")
    # Git leaves a file alone if it was committed with CRLF.
    if converted == data or git.run(*_LIST_FILES, "--eol", "--", path).text.startswith(("i/crlf", "i/mixed")):
        return data
    stored = git.run("hash-object", "--", path).text
    return converted if stored == git.run("hash-object", "--stdin", stdin=converted).text else data
