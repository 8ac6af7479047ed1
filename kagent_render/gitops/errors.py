"""Ends a command with what Git, a repository or a branch has against it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.fs import OutputError
from kagent_render.git.command import GitCommandError
from kagent_render.git.repository import RepositoryError
from kagent_render.gitops.branch import BranchError


@contextmanager
def translate_git_errors() -> Iterator[None]:
    """Turn what Git or a repository raises into the one failure that a command may end with.

    Every line that Git or a remote said is marked as theirs, so that none can pass for one of ours, or for a
    command to the program that reads them.
    """
    try:
        yield
    except GitCommandError as failure:
        git_output = "".join(f"\n  git: {line}" for line in failure.lines)
        raise RenderError(printable(failure.message) + git_output, failure.hint) from None
    except (BranchError, OutputError) as rejected:
        hint = printable(rejected.hint) if rejected.hint is not None else None
        raise RenderError(printable(str(rejected)), hint) from None
    except RepositoryError as error:
        raise RenderError(printable(str(error))) from None
