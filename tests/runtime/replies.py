"""Script and read the replies of a runtime."""

from __future__ import annotations

import json
from typing import Any

from kagent_local.conformance.model import Raw
from tests.runtime.strict import (
    Answer,
    obey,
)


def answering(*answers: Answer) -> Any:
    """Return a script that gives these answers in order, and then obeys."""
    remaining = iter(answers)
    return lambda prompt: "OK" if prompt.is_probe else next(remaining, None) or obey(prompt)


def chunks(*deltas: dict[str, Any], finish: str | None = "stop", done: bool = True) -> Raw:
    choices = [{"index": 0, "delta": delta} for delta in deltas] + [{"delta": {}, "finish_reason": finish}]
    events = [json.dumps({"id": "1", "model": "m", "choices": [choice]}) for choice in choices] + [
        "[DONE]"
    ] * done
    return Raw(200, "".join(f"data: {event}\n\n" for event in events), "text/event-stream")
