"""Token usage, in the format of kagent's A2A extension. See docs/reference/a2a.md.

One task can make many requests to several models. `Usage` adds up their token counts, and merges those that
sub-agents report. The payload has the totals at the top, and the same counters for each model:

    {"inputTokens": 120, ..., "models": [{"model": "gpt-6-luna", "inputTokens": 120, ...}]}
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Any, Final

from google.protobuf import json_format, struct_pb2

EXTENSION: Final = "https://kagent.dev/extensions/usage/v1"
"""The URI of the A2A usage extension. Tasks and status updates store usage under this metadata key."""

COUNTS: Final = ("inputTokens", "outputTokens", "reasoningTokens", "cachedInputTokens", "totalTokens")
"""The token counters. `outputTokens` excludes reasoning. `cachedInputTokens` is part of `inputTokens`."""


class Usage:
    """The tokens that a task has used, including those of its sub-agents, by model."""

    def __init__(self) -> None:
        self.models: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def add(self, model: str, input_: int, output: int, *, reasoning: int = 0, cached: int = 0) -> None:
        """Add one response's token counts. `output` includes `reasoning`, and `input_` includes `cached`."""
        if input_ or output:
            self.models[model].update(
                inputTokens=input_,
                outputTokens=max(0, output - reasoning),
                reasoningTokens=reasoning,
                cachedInputTokens=cached,
                totalTokens=input_ + output,
            )

    def merge(self, payload: object) -> None:
        """Add the token counts from a payload of the usage extension, ignoring anything that is malformed."""
        entries = payload.get("models") if isinstance(payload, Mapping) else None
        if not isinstance(entries, list):
            return
        for entry in entries:
            if isinstance(entry, Mapping):
                counts = self.models[str(entry.get("model", ""))]
                for name in COUNTS:
                    count = entry.get(name)
                    # Protobuf carries these numbers as doubles, which are exact only below 2**53.
                    if isinstance(count, int | float) and 0 <= count < 2**53:
                        counts[name] += int(count)

    @property
    def total(self) -> Counter[str]:
        """The counts of all models together."""
        return sum(self.models.values(), Counter())

    def payload(self) -> dict[str, Any]:
        """Return the extension's payload, which is empty if no response reported usage."""
        models = [
            {"model": model, **{name: counts[name] for name in COUNTS}}
            for model, counts in sorted(self.models.items())
        ]
        return {**{name: self.total[name] for name in COUNTS}, "models": models} if models else {}


def read_usage(metadata: struct_pb2.Struct) -> Usage:
    """Read the usage from the metadata of a task or status update."""
    usage = Usage()
    if EXTENSION in metadata.fields:
        usage.merge(json_format.MessageToDict(metadata.fields[EXTENSION].struct_value))
    return usage
