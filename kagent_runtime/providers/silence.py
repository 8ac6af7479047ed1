"""Recognize a request that failed only after minutes of silence, which must not be sent again.

Substrate's egress gateway closes a connection after 300 seconds without a byte. That looks like any broken
connection, but a model that needed so long will need as long again. Each retry would keep the user waiting,
and the provider could bill it. Every engine therefore asks a `SilenceTimer` before it retries.
"""

from __future__ import annotations

from dataclasses import replace
from time import monotonic
from typing import Final

from kagent_runtime.providers.model_errors import ModelError

_LONG_SECONDS: Final = 120.0
"""This is well below the gateway's limit, because other proxies give up earlier."""
_HINT: Final = (
    "Substrate's egress gateway closes a connection after 300 seconds without data, and other proxies have"
    " similar limits; stream the model's responses, lower its reasoning effort, or use a faster model"
)


class SilenceTimer:
    """Measures the longest time for which a model's server has sent nothing during one request."""

    def __init__(self) -> None:
        self.restart()

    def restart(self, delay: float = 0.0) -> None:
        """Begin to measure a request that will be sent in `delay` seconds."""
        self._silent_since = monotonic() + delay
        self._longest = 0.0

    def note_data(self) -> None:
        """Record that the server has just sent something."""
        self._longest = self.seconds
        self._silent_since = monotonic()

    @property
    def seconds(self) -> float:
        """The longest silence so far, including the current one."""
        return max(self._longest, monotonic() - self._silent_since)

    @property
    def is_long(self) -> bool:
        """Whether the request must not be sent again if it fails."""
        return self.seconds >= _LONG_SECONDS

    def explain(self, error: ModelError) -> ModelError:
        """Return the error to report for a request that has failed with `error` after a long silence."""
        silence = f"it was silent for {self.seconds:.0f} seconds, so the request was not sent again"
        # Any other error, such as a rejected key, has a cause and a hint of its own.
        hint = _HINT if error.is_outage else error.hint
        return replace(error, message=f"{error.message}; {silence}", hint=hint)
