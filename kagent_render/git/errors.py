"""What goes wrong with a Git server, told before it is known which source it was asked for."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kagent_render.api.source_identity import format_origin
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from kagent_render.api.hub import GitSource


_OUTCOMES: Final = {
    Reason.ARTIFACT_FETCH_FAILED: "could not be fetched",
    Reason.ARTIFACT_NOT_FOUND: "cannot be found",
    Reason.ARTIFACT_DIGEST_MISMATCH: "is not what its id says",
    Reason.ARTIFACT_TOO_LARGE: "is too large",
    Reason.ARTIFACT_UNSAFE: "cannot be used",
}


class GitFetchError(Exception):  # noqa: N818  (named for what happened to the artifact)
    """A commit that cannot be had: a stable reason, what happened, and an action."""

    def __init__(self, reason: Reason, message: str, hint: str | None = None) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.hint = hint

    def of(self, origin: GitSource) -> ArtifactError:
        """The same as a failure of `origin`."""
        message = f"{format_origin(origin)} {_OUTCOMES[self.reason]}: {self.message}"
        return ArtifactError(self.reason, message, self.hint)


class TruncatedResponseError(GitFetchError):
    """An answer that broke off: asking once more may well give all of it."""

    def __init__(self) -> None:
        super().__init__(
            Reason.ARTIFACT_FETCH_FAILED,
            "the server's answer broke off",
            "check the network, and the server's log",
        )


class UploadPackError(GitFetchError):
    """The server said no in Git's own protocol; `said` is its text, fit to print."""

    def __init__(self, server_message: str) -> None:
        super().__init__(Reason.ARTIFACT_FETCH_FAILED, f"the server refused with `{server_message}`")
        self.server_message = server_message


def fetch_error(message: str, hint: str | None = None) -> GitFetchError:
    """A failure of the transport, of the credentials, or of a server that breaks the protocol."""
    return GitFetchError(Reason.ARTIFACT_FETCH_FAILED, message, hint)


def not_found_error(message: str, hint: str | None = None) -> GitFetchError:
    """A failure of a server that answered and does not have it."""
    return GitFetchError(Reason.ARTIFACT_NOT_FOUND, message, hint)


def mismatch_error(message: str, expected: str, got: str) -> GitFetchError:
    """A failure of content whose hash is not the one that names it."""
    return GitFetchError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"{message}: expected `{expected}`, got `{got}`",
        "either what serves the repository was tampered with or damaged: compare it with another clone; "
        "or the pin is wrong: correct `commit`",
    )


def malformed_error(message: str) -> GitFetchError:
    """A failure of objects or a pack that no Git program writes."""
    return fetch_error(f"the server sent {message}", "run `git fsck` on the repository where it is served")


def too_large_error(message: str) -> GitFetchError:
    """A failure of a repository that is more than is read."""
    return GitFetchError(
        Reason.ARTIFACT_TOO_LARGE,
        message,
        "publish the plugin or skill from a smaller repository, "
        "or set `uploadpack.allowFilter` where it is served and use it by its path",
    )


def protocol_error(message: str = "the server's answer is not Git's protocol") -> GitFetchError:
    """A failure of a server that speaks something else than Git's protocol over HTTP."""
    return fetch_error(
        message, "set `url` to what `git clone` takes, and check that the server is a Git server"
    )


class RefError(Exception):
    """The ref cannot be read now: gone, unreachable, not allowed; one sentence without credentials."""


class ObjectError(Exception):
    """One object that is missing, damaged, of another kind or too large; one sentence."""
