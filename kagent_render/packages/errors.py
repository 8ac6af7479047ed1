"""Errors for artifacts that cannot be fetched or are unsafe to use.

An artifact is the OCI image, Git commit or S3 object from which an agent gets a skill or plugin. The code
that fetches one does not know which manifest asked for it. It raises an `ArtifactError`, and the compiler
later reports that error at the field that names the artifact.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.errors import RenderError

_TOO_LARGE: Final = Reason.ARTIFACT_TOO_LARGE


class ArtifactError(RenderError):
    """An artifact cannot be used. `reason` is the reason code for the resulting diagnostic.

    `cause` says the same as the message, but without the artifact's address.
    """

    def __init__(self, reason: Reason, message: str, hint: str | None = None, cause: str = "") -> None:
        super().__init__(message, hint)
        self.reason = reason
        self.cause = cause or message


class PlatformMissingError(ArtifactError):
    """An image exists, but not for the requested platform."""


class PastLimitsError(ArtifactError):
    """The pinned artifact is larger than we read. Another download would not change that."""


def choose_error_type(reason: Reason) -> type[ArtifactError]:
    """Return the class for an error about an artifact's content."""
    return PastLimitsError if reason is _TOO_LARGE else ArtifactError


class Violation(Enum):
    """A reason to reject an archive.

    Each member's text completes a message that starts with the name of the entry or archive.
    """

    text: str
    reason: Reason

    def __init__(self, text: str, reason: Reason = Reason.ARTIFACT_UNSAFE) -> None:
        self.text = text
        self.reason = reason

    # Names
    EMPTY_NAME = "has an empty name or an empty path segment"
    ABSOLUTE = "has an absolute path"
    DOT_SEGMENT = "has a `.` or `..` path segment"
    BACKSLASH = "has a backslash in its name"
    DRIVE = "has a drive letter in its name"
    CONTROL_CHARACTER = "has a control character in its name"
    NOT_UTF8 = "has a name that is not UTF-8"
    PATH_TOO_LONG = "has a path over 1,024 bytes or a path segment over 255 bytes"
    GIT_DIRECTORY = "has a path segment that a file system reads as `.git`"
    DUPLICATE = "is listed twice"
    NAME_COLLISION = "differs from another entry in case or Unicode normalization only"
    FILE_AND_DIRECTORY = "is both a file and a directory"
    AMBIGUOUS_HEADER = "has a tar header from which other programs may read another name or size"
    # Entry types
    SPARSE = "is a sparse file"
    UNSUPPORTED_KIND = "is not a file, a directory or a link"
    # Links
    LINK_ESCAPES = "links to a path outside the artifact"
    LINK_DANGLING = "links to a path that is not in the artifact"
    LINK_CYCLE = "is part of a link loop or a link chain that is too long"
    HARD_LINK = "is a hard link that does not point to an earlier file in the archive"
    # Sizes
    TOO_MANY_ENTRIES = "contains more than 10,000 entries", _TOO_LARGE
    TOO_LARGE = "contains more than 100 MiB", _TOO_LARGE
    ARCHIVE_TOO_LARGE = "is larger than 128 MiB", _TOO_LARGE
    RATIO = "expands to more than 200 times its size", _TOO_LARGE
    # Format
    UNKNOWN_FORMAT = "does not have the extension .zip, .tar, .tar.gz, .tgz, .tar.zst or .tzst"
    MALFORMED = "is corrupt, or does not match the format of its extension or media type"
    # Layers only
    WHITEOUT = "is not a valid whiteout, which must be an empty file named `.wh.<name>`"
    BELOW_FILE = "is used as a directory, but is a file or link in a lower layer"
    # Zip only
    ENCRYPTED = "is encrypted"
    COMPRESSION = "uses an unsupported compression method"


class ArchiveError(ArtifactError):
    """An archive was rejected. `entry` is the offending path, or None if no single entry is responsible."""

    def __init__(
        self, violation: Violation, entry: str | None = None, archive_name: str = "the archive"
    ) -> None:
        subject = archive_name if entry is None else f"entry `{sanitize_text(entry)}` of {archive_name}"
        super().__init__(violation.reason, f"{subject} {violation.text}", hint=_hint_for(violation))
        self.violation = violation
        self.entry = entry

    def with_source(self, source: str) -> ArtifactError:
        """Return an equivalent error whose message starts with `source`."""
        return choose_error_type(self.reason)(
            self.reason, f"{source}: {self.message}", self.hint, self.message
        )


def _hint_for(violation: Violation) -> str:
    if violation.reason is Reason.ARTIFACT_TOO_LARGE:
        return "publish a smaller archive that contains only the plugin or skill"
    if violation in {Violation.UNKNOWN_FORMAT, Violation.MALFORMED}:
        return "publish the content as .zip, .tar, .tar.gz or .tar.zst with the matching file extension"
    if violation is Violation.AMBIGUOUS_HEADER:
        return "pack the files again with `tar`, or build an image with `FROM scratch` and `COPY`"
    return "rebuild the archive with only regular files, directories and links that stay inside it"
