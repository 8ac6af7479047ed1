"""The base class of the exceptions that kagent-apply raises."""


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
