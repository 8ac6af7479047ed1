"""The exceptions of the public API.

Catch ApplyError to handle all of them. Each has a message that says what is wrong and may have a hint that
says what to do. The command line prints both, and exits with the class's `exit_code`.
"""


class ApplyError(Exception):
    """An error in the service or its client.

    Attributes:
        message: What went wrong.
        hint: How to fix it, if known.
    """

    def __init__(self, message: str = "", hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint


class ConfigError(ApplyError):
    """A setting is invalid, or a file, address or database that it names cannot be used."""

    exit_code = 2


class RequestError(ApplyError):
    """A request to the server failed.

    Attributes:
        code: The name of the gRPC status code, such as `NOT_FOUND`.
        reason: The server's reason code, such as `INSTANCE_NOT_FOUND`. Empty if the server sent none.
        retryable: Whether the failure may be temporary, as when the server is restarting.
    """

    exit_code = 1

    def __init__(
        self,
        message: str,
        hint: str | None = None,
        *,
        code: str = "UNKNOWN",
        reason: str = "",
        retryable: bool = False,
    ) -> None:
        super().__init__(message, hint)
        self.code = code
        self.reason = reason
        self.retryable = retryable


class ServerUnreachableError(RequestError):
    """The client could not connect to the server."""

    exit_code = 2


def missing_extra_error(module: str, extra: str) -> ConfigError:
    """Build the error for a command that needs a library from an extra that is not installed."""
    return ConfigError(
        f"this command requires `{module}`, which is part of the `{extra}` extra",
        f"with uv or pip, install '.[{extra}]' if you use a clone, or else 'kagent-gitops[{extra}]'",
    )
