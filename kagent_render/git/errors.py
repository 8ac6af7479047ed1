"""Errors raised while fetching and reading Git objects."""

from __future__ import annotations

from typing import Final

from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError

FSCK_HINT: Final = "run `git fsck` in the repository on the server"


class RefError(RenderError):
    """A ref does not exist or its repository is inaccessible. The message contains no credentials."""


class ObjectError(RenderError):
    """A Git object is missing, corrupt, too large or of the wrong type."""


class GitFetchError(RenderError):
    """A fetch failed. The caller adds the repository and commit to the message."""

    def __init__(self, reason: Reason, message: str, hint: str | None = None) -> None:
        super().__init__(message, hint)
        self.reason = reason


class TruncatedResponseError(GitFetchError):
    """The response ended early. The request can be retried."""

    def __init__(self) -> None:
        super().__init__(
            Reason.ARTIFACT_FETCH_FAILED,
            "the response was truncated",
            "check the network and the server's log",
        )


class UploadPackError(GitFetchError):
    """The server reported an error in the Git protocol. `server_message` is safe to print."""

    def __init__(self, server_message: str) -> None:
        super().__init__(Reason.ARTIFACT_FETCH_FAILED, f"the server reported `{server_message}`")
        self.server_message = server_message


def fetch_error(message: str, hint: str | None = None) -> GitFetchError:
    """Create an error for a network, authentication or protocol failure."""
    return GitFetchError(Reason.ARTIFACT_FETCH_FAILED, message, hint)


def not_found_error(message: str, hint: str | None = None) -> GitFetchError:
    """Create an error for a repository or commit that the server does not have."""
    return GitFetchError(Reason.ARTIFACT_NOT_FOUND, message, hint)


def mismatch_error(message: str, expected: str, got: str) -> GitFetchError:
    """Create an error for data that does not match its hash."""
    return GitFetchError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"{message}: expected `{expected}`, got `{got}`",
        "check `commit`; if it is correct, compare the repository with another clone, because it may have "
        "been corrupted or tampered with",
    )


def malformed_error(description: str) -> GitFetchError:
    """Create an error for an invalid Git pack or object, with the message "the server sent <description>"."""
    return fetch_error(f"the server sent {description}", FSCK_HINT)


def too_large_error(message: str) -> GitFetchError:
    """Create an error for a repository that exceeds a size limit."""
    return GitFetchError(
        Reason.ARTIFACT_TOO_LARGE,
        message,
        "use a smaller repository, or set `source.path` and enable `uploadpack.allowFilter` on the server",
    )


def protocol_error(message: str = "the response does not follow the Git protocol") -> GitFetchError:
    """Create an error for a URL that does not serve Git's smart HTTP protocol."""
    return fetch_error(message, "set `url` to an HTTP or HTTPS URL that works with `git clone`")
