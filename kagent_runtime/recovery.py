"""Get a response from a model that rejects the conversation as it is.

Providers and gateways report the same problem with any status and in any words. This module therefore
finds the cause by experiment:

1. Send a trivial conversation. If that fails too, try the model's other APIs, and otherwise give up.
2. Send only the newer images and PDFs, then only the older ones, and then none.
3. Send the history as plain text: first the earlier turns, then the current one too.
4. Halve the conversation, and repeat from step 3.

A smaller conversation replaces the saved one only if size is shown to be the cause. No step runs a tool.
A rate limit ends the search: it lets small requests through, so every experiment would point to size.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from pydantic_ai.messages import ModelResponse

from kagent_runtime.compaction import Compactor
from kagent_runtime.engine import TurnError
from kagent_runtime.history import History
from kagent_runtime.model_errors import RATE_LIMITED, REFUSED, REJECTED, TOO_LARGE, UNAUTHORIZED, ModelError
from kagent_runtime.protocol import Activity
from kagent_runtime.protocol.attachments import Files, label_name
from kagent_runtime.replay import WITHDRAWN
from kagent_runtime.requests import Caller, Context, build_request

PROBE: Final = "Reply with OK."
"""The message that tests whether a provider answers at all."""

_MAX_NAMES_LENGTH: Final = 200


@dataclass(slots=True)
class Ladder:
    """Sends one agent's conversation, in ever simpler forms until the model accepts one.

    Attributes:
        prober: Sends the experiments, whose responses are discarded.
        contexts: The ways to call the model. The first is the one in use.
        agent: The name of a Shared agent, or empty for the main agent.
    """

    history: History
    caller: Caller
    prober: Caller
    compactor: Compactor
    contexts: Sequence[Context]
    agent: str

    def __post_init__(self) -> None:
        # Start with the API that answered last, so that only a conversation's first request has to search.
        origin = self.history.origin
        self.contexts = sorted(self.contexts, key=lambda context: context.origin != origin)

    async def send(self) -> ModelResponse:
        """Return the model's next response. Raise TurnError if no form of the conversation is accepted."""
        await self.compactor.compact_if_due(self.history, self.contexts[0].model)
        files = self.history.files
        trimmed = self.history.trim_files()
        try:
            response = await self._search()
        except BaseException:
            self.history.files = files  # A message that is not kept must not displace older files.
            raise
        self._report_missing(trimmed, "the conversation has too many images and PDFs")
        return response

    async def _search(self) -> ModelResponse:
        outcome = await self._attempt(self.history, retry=True)
        if isinstance(outcome, ModelResponse):
            return outcome
        if isinstance(outcome, ModelError) and outcome.as_refusal and await self._accepts_earlier_input():
            self.history.withdraw_unanswered()
            self._report_withdrawal()
            raise outcome.as_refusal
        if outcome.failure.reason == TOO_LARGE or await self._accepts_probe(self.contexts[0]):
            return await self._send_reduced(outcome)
        # A busy provider is no reason to change the API.
        if outcome.failure.reason == REJECTED and await self._change_api():
            return await self._search()
        raise outcome

    async def _accepts_earlier_input(self) -> bool:
        """Return whether the model accepts the conversation without the input that it has not answered."""
        earlier = self.history.duplicate()
        earlier.withdraw_unanswered()
        earlier.add_prompt(PROBE)
        return await self._probe(earlier, self.contexts[0], retry=True) is None

    async def _change_api(self) -> bool:
        """Look for a way to call the model that works, and use it for this turn. Return whether one does."""
        current, *others = self.contexts
        for other in others:
            if await self._accepts_probe(other, retry=True):
                # If the current API works now too, the cause was an outage.
                self.contexts = [current if await self._accepts_probe(current) else other]
                if self.contexts[0].model.reasoning_effort == "none" != current.model.reasoning_effort:
                    self.caller.turn.notify("reasoning was turned off, because the endpoint rejects it")
                return True
        return False

    async def _send_reduced(self, error: TurnError) -> ModelResponse:
        """Give up files first, and then structure and text."""
        candidate = self.history.duplicate()
        for files in self._choose_files(error):
            candidate.files = files
            outcome = await self._attempt(candidate, retry=False)
            if isinstance(outcome, ModelResponse):
                self._keep_files(files, error)
                return outcome
        is_too_large = error.failure.reason == TOO_LARGE  # Then no other form of the same text would help.
        first = await self.compactor.shrink(candidate, self.contexts[0].model) if is_too_large else candidate
        response = await self._send_simplified(first, error)
        self._keep_files({}, error)
        return response

    def _choose_files(self, error: TurnError) -> list[Files]:
        """Return the sets of files to try after an error, ending with the empty one."""
        history, files = self.history, self.history.files
        if not files:
            return []
        oldest_first = list(files.items())
        # The provider may limit their number or size. Halving leaves room for the files of later turns.
        counts = {len(files) >> halvings for halvings in range(1, len(files).bit_length())}
        latest = history.files_in(history.messages[-1:])
        counts |= {len(history.files_in(history.messages[history.turns[-1] :])), len(latest)}
        candidates = [dict(oldest_first[-count:]) for count in sorted(counts, reverse=True) if count]
        # Or it may reject a new one.
        candidates.append(dict(oldest_first[:-1]))
        candidates.append({label: data for label, data in oldest_first if label not in latest})

        choices = [] if error.failure.reason == TOO_LARGE else [files]  # The error may have passed.
        for candidate in candidates:
            if 0 < len(candidate) < len(files) and candidate not in choices:
                choices.append(candidate)
        return [*choices, {}]

    def _keep_files(self, accepted: Files, error: TurnError) -> None:
        self._report_missing([label for label in self.history.files if label not in accepted], error.message)
        self.history.files = accepted

    def _report_missing(self, labels: Sequence[str], cause: str) -> None:
        # A notice is short, so a long list of names takes several.
        notices: list[list[str]] = []
        for name in map(label_name, labels):
            if not notices or len(", ".join([*notices[-1], name])) > _MAX_NAMES_LENGTH:
                notices.append([])
            notices[-1].append(name)
        for names in notices:
            self.caller.turn.notify(f"the model does not see {', '.join(names)}: {cause}")

    async def _send_simplified(self, candidate: History | None, first_error: TurnError) -> ModelResponse:
        """Try `candidate` in each form, and then ever smaller copies of it."""
        cause = reason = first_error.failure.reason
        larger = self.history
        while candidate is not None:
            larger_reason = reason
            for plain_turns, form in candidate.forms().items():
                outcome = await self._attempt(form, retry=cause in (TOO_LARGE, REJECTED))
                if isinstance(outcome, ModelResponse):
                    if (candidate.messages, candidate.summary) == (
                        self.history.messages,
                        self.history.summary,
                    ):
                        self.history.messages = form.messages
                    else:
                        await self._keep_if_needed(form, larger.as_text(plain_turns), larger_reason)
                    return outcome
                reason = outcome.failure.reason
                if reason == TOO_LARGE:
                    break
                if reason != cause and not await self._accepts_probe(self.contexts[0]):
                    raise outcome  # An outage has begun, so further failures would prove nothing.
            larger, candidate = candidate, await self.compactor.shrink(candidate, self.contexts[0].model)
        # Only the latest input is left. If it stayed, every later turn would fail too.
        if reason == TOO_LARGE:
            self.history.withdraw_input()
            self._report_withdrawal()
        elif await self._accepts_probe(self.contexts[0]):  # An earlier, failed turn may have a copy of it.
            self.history.withdraw_unanswered()
            self._report_withdrawal()
        raise first_error

    def _report_withdrawal(self) -> None:
        """Tell the user. An actor that is rebuilt from the task's events also reads this notice."""
        message = "the input that the provider refused will not be sent to the model again"
        self.caller.turn.report(Activity("", "notice", WITHDRAWN, "completed", message, self.agent))

    async def _keep_if_needed(self, accepted: History, larger: History, reason: str) -> None:
        """Save the `accepted` conversation if `larger`, which failed for `reason`, failed for its size."""
        if reason == TOO_LARGE or await self._fails_for_size(larger, reason):
            self.history.messages, self.history.summary = accepted.messages, accepted.summary
            self.caller.turn.notify("the conversation was shortened to fit the model's context window")
        else:
            if reason in (
                REJECTED,
                UNAUTHORIZED,
            ):  # A filter may have refused what was cut from a new result.
                self.history.messages[-1] = accepted.messages[-1]
            self.caller.turn.notify(
                "the provider rejected the full history, so the model saw only part of it this time"
            )

    async def _fails_for_size(self, history: History, reason: str) -> bool:
        # After an outage, or if a filter objected to some words, the same amount of other text is accepted.
        error = await self._probe(history.masked(), self.contexts[0], retry=True)
        return error is not None and error.failure.reason == reason

    async def _attempt(self, history: History, *, retry: bool) -> ModelResponse | TurnError:
        """Send a conversation. Return an error that another form might avoid, and raise any other."""
        request = build_request(history, self.contexts[0])
        try:
            response = await self.caller.send(request, retry=retry)
            if response.finish_reason == "content_filter":
                raise self.caller.error(request.context.model, REFUSED, detail=_refusal_cause(response))
        except TurnError as error:
            reason = error.failure.reason
            if reason == REFUSED:  # Filters read the whole conversation, so later turns would be refused too.
                self.history.withdraw_unanswered()
                self._report_withdrawal()
                self.caller.text = ""
            if self.caller.text or reason in (RATE_LIMITED, REFUSED) or not reason.startswith("MODEL_"):
                raise
            return error
        prefix = "" if self.caller.has_diverged else request.prefixes[-1]
        response.metadata = {"origin": request.context.origin, "prefix": prefix}
        return response

    async def _accepts_probe(self, context: Context, *, retry: bool = False) -> bool:
        """Return whether the model accepts the agent's prompt and tools with a trivial conversation."""
        error = await self._probe(History.of(PROBE), context, retry=retry)
        if error and error.failure.reason == RATE_LIMITED:
            raise error
        return error is None

    async def _probe(self, history: History, context: Context, *, retry: bool) -> TurnError | None:
        """Send an experiment. Return its error, or None if it is accepted."""
        try:
            await self.prober.send(build_request(history, context), retry=retry)
        except TurnError as error:
            return error
        finally:
            await self.prober.close()
        return None


def _refusal_cause(response: ModelResponse) -> str:
    """Return the provider's explanation of a refusal, or else its code, such as `guardrail_intervened`."""
    details = response.provider_details or {}
    return str(details.get("refusal") or details.get("block_reason") or details.get("finish_reason") or "")
