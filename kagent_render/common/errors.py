"""The exceptions that kagent-render raises to its callers."""


class RenderError(Exception):
    """An error that stops the renderer, such as an unreadable repository or a read-only output directory.

    Problems in manifests are returned as diagnostics instead.

    Attributes:
        message: What went wrong.
        hint: How to fix it, if known.
    """

    def __init__(self, message: str = "", hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint


def describe_os_error(error: OSError) -> str:
    """Return the cause of an OS error in lowercase, for use at the end of a message."""
    return (error.strerror or "unknown error").lower()


class InvalidRevisionError(RenderError):
    """An agent's rendered files are missing, modified or invalid. The message names the file."""
