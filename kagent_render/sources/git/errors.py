"""Errors raised while fetching and reading Git objects."""

from __future__ import annotations

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError


class RefError(RenderError):
    """A ref does not exist or its repository is inaccessible. The message contains no credentials."""


class ObjectError(RenderError):
    """A Git object is missing, corrupt, too large or of the wrong type."""


class GitFetchError(RenderError):
    """A fetch failed. The caller adds the repository and commit to the message."""

    def __init__(
        self, message: str, hint: str | None = None, reason: Reason = Reason.ARTIFACT_FETCH_FAILED
    ) -> None:
        super().__init__(message, hint)
        self.reason = reason
