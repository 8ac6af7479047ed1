"""A model that follows every rule that it can read, and whose summaries keep every rule that it was shown."""

from __future__ import annotations

import re
from collections.abc import Callable

from kagent_local.conformance.model import Call
from tests.runtime.replies import count_tokens
from tests.runtime.strict import Answer, Prompt, error

PROSE = "The pool is full so check the settings. "  # 9 tokens
RULE = "Rule 0: nicht löschen."
WINDOW = 4096
EVERYTHING = ("user", "assistant", "result")


def find_rules(prompt: Prompt) -> list[str]:
    return list(dict.fromkeys(re.findall(r"Rule \d+: [\w ]+\.", " ".join(prompt.texts(*EVERYTHING)))))


def follow_rules(prompt: Prompt) -> Answer:
    """Summarize the rules. Asked to tidy up, call a tool unless the first rule forbids it."""
    if not prompt.tools:
        return " ".join(find_rules(prompt)) or "Nothing."
    if prompt.text.endswith("Tidy up") and RULE not in find_rules(prompt) and not prompt.results:
        return Call("read", {"task": "purge"})
    if prompt.text.endswith("Show the log") and not prompt.results:
        return Call("read", {"task": "log"})
    return "Noted."


def rejecting(script: Callable[[Prompt], Answer], window: int = WINDOW) -> Callable[[Prompt], Answer]:
    def answer(prompt: Prompt) -> Answer:
        if count_tokens(*prompt.texts(*EVERYTHING)) > window:
            return error(400, f"This model's maximum context length is {window} tokens.")
        return script(prompt)

    return answer
