"""Why an OCI artifact cannot be had, before the origin that it belongs to is named."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kagent_render.api.source_identity import format_origin
from kagent_render.artifacts.errors import ArtifactError, PlatformMissingError
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from kagent_render.api.hub import OciSource


_VERDICTS: Final = {
    Reason.ARTIFACT_FETCH_FAILED: "could not be fetched",
    Reason.ARTIFACT_NOT_FOUND: "cannot be found",
    Reason.ARTIFACT_DIGEST_MISMATCH: "is not what its digest says",
    Reason.ARTIFACT_UNSAFE: "cannot be used",
    Reason.ARTIFACT_TOO_LARGE: "cannot be used",
}
_PUBLISH_HINT: Final = "publish it again with a tool that writes OCI image manifests, and pin the new digest"


class OciError(Exception):  # noqa: N818  (named for what is at fault)
    """One fault: a reason, its cause in a clause, and an action.

    `passing`: the same request may well succeed a moment later. `unreachable`: nothing came from the host.
    `refused`: the reference is none, or its registry answers nothing that anybody could use.
    """

    def __init__(
        self,
        reason: Reason,
        message: str,
        hint: str | None = None,
        *,
        transient: bool = False,
        unreachable: bool = False,
        rejected: bool = False,
    ) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.hint = hint
        self.transient = transient
        self.unreachable = unreachable
        self.rejected = rejected

    @property
    def is_content_error(self) -> bool:
        """Whether it is the content that is at fault, so that no other host may be asked for it."""
        return self.reason not in {Reason.ARTIFACT_FETCH_FAILED, Reason.ARTIFACT_NOT_FOUND}

    @property
    def affects_kubelet(self) -> bool:
        """Whether a kubelet meets the same: the image is not there, refused, or not what it has to be."""
        return self.rejected or self.reason is not Reason.ARTIFACT_FETCH_FAILED

    def with_source(self, origin: OciSource) -> ArtifactError:
        """The same fault as the failure of `origin`."""
        message = f"{format_origin(origin)} {_VERDICTS[self.reason]}: {self.message}"
        return ArtifactError(self.reason, message, self.hint)


class NoMatchingPlatformError(OciError):
    """An image that there is, for other platforms than the one that is asked for."""

    def with_source(self, origin: OciSource) -> ArtifactError:
        """The same fault as the failure of `origin`."""
        failure = super().with_source(origin)
        return PlatformMissingError(failure.reason, failure.message, failure.hint)


def fetch_error(
    message: str,
    hint: str | None = None,
    *,
    transient: bool = False,
    unreachable: bool = False,
    rejected: bool = False,
) -> OciError:
    """The transport failed."""
    return OciError(
        Reason.ARTIFACT_FETCH_FAILED,
        message,
        hint,
        transient=transient,
        unreachable=unreachable,
        rejected=rejected,
    )


def not_found_error(message: str, hint: str) -> OciError:
    """What is asked for is not there."""
    return OciError(Reason.ARTIFACT_NOT_FOUND, message, hint)


def unsafe_error(message: str, hint: str = _PUBLISH_HINT) -> OciError:
    """The content is of a form that is never accepted."""
    return OciError(Reason.ARTIFACT_UNSAFE, message, hint)


def too_large_error(message: str) -> OciError:
    """The content is larger than what is ever read."""
    return OciError(
        Reason.ARTIFACT_TOO_LARGE, message, "publish a smaller artifact that holds only the plugin or skill"
    )
