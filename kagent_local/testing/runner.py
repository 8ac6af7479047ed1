"""Run an agent's test cases on a private server, each in a new instance."""

from __future__ import annotations

import asyncio
import os
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from unittest.mock import patch

from pydantic_ai.exceptions import AgentRunError, FallbackExceptionGroup
from pydantic_ai.messages import ModelResponse
from pydantic_ai.models import Model
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_evals.evaluators import LLMJudge

from kagent_apply.backends.container import read_container
from kagent_apply.errors import ApplyError
from kagent_apply.loop import run_on_loop
from kagent_local.backend.commands import inherit_variables
from kagent_local.backend.overrides import RunOverrides
from kagent_local.backend.secrets import read_secrets
from kagent_local.preview.flags import LocalFlags
from kagent_local.preview.servers import list_tools, open_replacements
from kagent_local.preview.session import Conversation, Session, open_session
from kagent_local.preview.workspace import Workspace
from kagent_local.testing.evaluators import (
    AnyEvaluator,
    ApprovalRequested,
    Called,
    NotCalled,
    evaluate,
    load_evaluator,
    load_evaluators,
)
from kagent_local.testing.mocks import MockServers
from kagent_local.testing.records import Json, remove_secrets, summarize_turn, walk_calls
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.wording import format_choices, suggest
from kagent_render.manifests.agent_tests import CaseInputs, Transcript
from kagent_render.manifests.toolpins import ToolPin
from kagent_runtime.config import CONFIG_VARIABLE, AgentConfig
from kagent_runtime.engine import TurnError
from kagent_runtime.model_errors import RATE_LIMITED
from kagent_runtime.pins import find_invalid, find_undeclared
from kagent_runtime.protocol.approvals import Decision, pending_calls
from kagent_runtime.providers import list_variants
from kagent_runtime.python.models import create_model, explain_error
from kagent_runtime.python.requests import RETRY_DELAYS, retry_delay
from kagent_runtime.rate_limits import QuotaWait

if TYPE_CHECKING:
    from kagent_render import AgentCase

_AGENT_FAULTS: Final = (
    *("TOOL_LOOP_LIMIT", "OUTPUT_SCHEMA_MISMATCH", "REPLY_TOO_LARGE"),
    *("MODEL_OUTPUT_LIMIT", "MODEL_REPLY_FILTERED", "MODEL_CONTEXT_EXCEEDED"),
)
"""Failure reasons that are the agent's fault and fail a test. Others, such as an outage, give no verdict."""
_MAX_APPROVAL_ROUNDS: Final = 20
_AWS_KEYS: Final = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_BEARER_TOKEN")


@dataclass(slots=True)
class Outcome:
    """The runs of one test case. If the case neither passed nor failed, `error` says why."""

    case: AgentCase
    threshold: float
    """The fraction of the runs that must pass."""
    runs: list[Transcript] = field(default_factory=list)
    error: str = ""
    seconds: float = 0
    input_tokens: int = 0
    output_tokens: int = 0

    @property
    def transcript(self) -> Transcript:
        """The transcript of the first run that agrees with the verdict of all runs."""
        passes, total = sum(run.passed for run in self.runs), len(self.runs)
        has_passed = passes / total >= self.threshold
        example = next(run for run in self.runs if run.passed == has_passed)
        return example.model_copy(update={"runs": f"{passes} of {total} runs passed" if total > 1 else ""})


class AgentRunner:
    """Runs the test cases of the agent named `pair`."""

    def __init__(
        self, workspace: Workspace, pair: str, local: LocalFlags, warn: Callable[[str], None]
    ) -> None:
        self._revision, self._servers = workspace.revision(pair), workspace.servers(pair)
        self._pair, self._secrets_file = pair, local.secrets
        self._model, self._base_url = local.model or "", local.base_url or ""
        self._secrets = read_secrets(local.secrets)
        pins = {name: server.pin for name, server in self._servers.items() if server.pin}
        # No real tool runs in a test, so `--mcp` only supplies the definitions of a server that has no pin.
        mcp = local.select_servers(self._servers.keys() - pins.keys())
        with open_replacements(mcp) as endpoints:
            for name, endpoint in endpoints.items():
                server = self._servers[name]
                tools = list_tools(server, endpoint, self._secrets, warn, mcp.credentials) if endpoint else {}
                pins[name] = ToolPin(server.namespace, name, tools)
        self._mocks = MockServers(pins)
        self._agents = list(workspace.configurations(pair))
        self._models = sorted({agent["model"]["model"] for agent in self._agents})

    @property
    def replaces_model(self) -> bool:
        """Whether the test cases run on a model other than the agent's configured one."""
        return bool(self._model) and self._models != [self._model]

    def validate(self, case: AgentCase) -> Iterator[Diagnostic]:
        """Report MCP servers that have no pin, and any unknown evaluator or tool that a test case names."""
        for name in sorted(self._servers.keys() - self._mocks.pins.keys()):
            message = f"the MCP server `{name}` has no pin, so it cannot be mocked"
            yield case.error(("name",), message, f"run `kagent-apply tools pin {name}`")
        tools = [(server, name) for server, pin in self._mocks.pins.items() for name in pin.tools]
        plain, inputs = [name for _, name in tools], case.spec.inputs
        mockable = [*plain, *map("/".join, tools)]
        uses = [((*case.field, "inputs", "tools", tool), tool, mockable) for tool in inputs.tools]
        uses += [((*case.field, "inputs", "approvals", tool), tool, plain) for tool in inputs.approvals]
        callable_names = [*plain, "load_skill", *self._list_sub_agents()]
        for place, spec in case.evaluators.items():
            try:
                evaluator = load_evaluator(spec)
            except ValueError as error:
                yield case.error(place, *error.args)
            else:
                if isinstance(evaluator, Called | NotCalled | ApprovalRequested):  # A typo would always pass.
                    uses.append((place, str(evaluator.tool), callable_names))
        for place, name, known in uses:
            if name not in known and len(self._servers) == len(self._mocks.pins):
                near = suggest(name, known)
                hint = f"did you mean `{near}`?" if near else "use a tool name from `.kagent/tools/`"
                yield case.error(place, f"the agent's MCP servers have no tool `{name}`", hint)
        for key in inputs.tools:
            yield from self._check_conditions(case, key)

    def _check_conditions(self, case: AgentCase, key: str) -> Iterator[Diagnostic]:
        """Report a mock's `when` that no call can match, because the next mock would silently answer."""
        server, _, tool = key.rpartition("/")
        pins = [pin for name, pin in self._mocks.pins.items() if server in ("", name) and tool in pin.tools]
        schemas = [pin.tools[tool].definition["inputSchema"] for pin in pins]
        if not schemas:
            return
        for index, mock in enumerate(case.spec.inputs.tools[key]):
            for name, value in mock.when.items():
                place, call = (*case.field, "inputs", "tools", key, index, "when", name), {name: value}
                if all(any(find_undeclared(call, schema)) for schema in schemas):
                    known = sorted(schemas[0].get("properties") or ())
                    hint = f"use {format_choices(known)}" if known else "remove `when`"
                    yield case.error(place, f"`{name}` does not match the arguments of `{tool}`", hint)
                elif all(problems := [find_invalid(call, schema) for schema in schemas]):
                    yield case.error(
                        place, f"`{tool}` rejects this value: {problems[0][0]}", "correct the value"
                    )

    def _list_sub_agents(self) -> Iterator[str]:
        for agent in self._agents:
            yield from (child["name"] for child in agent.get("sub_agents", ()))
            dedicated = (
                server["params"]["url"] for server in agent.get("http_tools", ()) if "name" not in server
            )
            yield from (url.rpartition("/")[2].replace("-", "_") for url in dedicated)

    @contextmanager
    def start(self) -> Iterator[Session]:
        """Start the mocks and a server whose state is deleted afterwards."""
        with tempfile.TemporaryDirectory(prefix="kagent-test-") as home, self._mocks.serve() as endpoints:
            conversation = Conversation(
                directory=Path(home, "state"), pair=self._pair, model=self._model, base_url=self._base_url
            )
            with (
                open_session(conversation, self._revision, self._secrets_file, endpoints) as session,
                ThreadPoolExecutor(1) as self._cleanup,
            ):
                yield session

    def run(self, session: Session, outcome: Outcome) -> None:
        """Run a case once, and add the run to `outcome`. Raise ApplyError if it can neither pass nor fail."""
        case, start = outcome.case, time.monotonic()
        self._mocks.start_case(case.spec.inputs.tools)
        turns = self._converse(session, case.spec.inputs)
        seconds = time.monotonic() - start
        sent, total = (
            sum((turn["usage"] or {}).get(key, 0) for turn in turns) for key in ("inputTokens", "totalTokens")
        )
        outcome.seconds += seconds
        outcome.input_tokens += sent
        outcome.output_tokens += total - sent
        _require_verdict(turns)
        evaluators = list(map(self._attach_judge, load_evaluators(case.spec, case.evaluators.values())))
        expected = {
            *case.spec.inputs.approvals,
            *(evaluator.tool for evaluator in evaluators if isinstance(evaluator, ApprovalRequested)),
        }
        asked = {call["name"] for call in walk_calls(turns) if call["approval"]}
        failures = [f"no mock for {call}" for call in sorted(set(self._mocks.unmocked))]
        failures += (f"unexpected request to approve `{tool}`" for tool in sorted(asked - expected))
        if turns[-1]["state"] != "COMPLETED":
            failures.append(
                f"the turn did not complete: {(turns[-1]['failure'] or {}).get('reason', 'APPROVAL_LOOP')}"
            )
        else:
            try:
                failures += run_on_loop(evaluate(case.spec, evaluators, turns, seconds, total))
            except TurnError as error:
                message = remove_secrets(f"the judge failed: {error.message}", self._secrets)
                raise ApplyError(f"{message} ({error.failure.reason})", error.hint) from None
            except FallbackExceptionGroup as group:  # The model rejected every way to call it.
                message = remove_secrets(f"the judge failed: {group.exceptions[0]}", self._secrets)
                raise ApplyError(message, "check the judge's model") from None
            except AgentRunError:
                hint = "give `LLMJudge` a `model` that can call tools, or use another evaluator"
                raise ApplyError("the judge did not give a verdict", hint) from None
            except (TypeError, ValueError) as error:  # Its text could quote a rejected key.
                hint = "check the judge's model and the arguments of the evaluators"
                raise ApplyError(f"an evaluator failed with {type(error).__name__}", hint) from None
        transcript = Transcript(
            digest=case.digest,
            model=self._model or ", ".join(self._models),
            otherModel=self.replaces_model,
            otherEndpoint=bool(self._base_url),
            passed=not failures,
            failures=remove_secrets(failures, self._secrets),
            turns=[summarize_turn(turn) for turn in remove_secrets(turns, self._secrets)],
        )
        outcome.runs.append(transcript)

    def _converse(self, session: Session, inputs: CaseInputs) -> list[Json]:
        """Send the messages to a new instance and return the turns. Stop at the first incomplete turn."""
        client, agent, turns = session.client, self._revision.agent, []
        created = client.create(agent.namespace, harness=agent.harness, template=agent.agent_template)
        instance = agent.namespace, created.id
        for message in inputs.messages:
            task = client.send(*instance, message)
            for _ in range(_MAX_APPROVAL_ROUNDS):
                if not (calls := pending_calls(task.status)):
                    break
                decisions = [Decision(call, inputs.approvals.get(call.name) == "approve") for call in calls]
                task = client.send(*instance, decisions, task_id=task.id)
            turns.append(client.get_turn(*instance, task.id))
            if turns[-1]["state"] != "COMPLETED":
                break
        self._cleanup.submit(client.delete, *instance)  # If this fails, the server stops the actors on exit.
        return turns

    def _attach_judge(self, evaluator: AnyEvaluator) -> AnyEvaluator:
        if not isinstance(evaluator, LLMJudge):
            return evaluator
        try:
            return replace(
                evaluator, model=self._create_judge(str(evaluator.model or "")), include_input=True
            )
        except TurnError as error:
            raise ApplyError(error.message, error.hint) from None

    def _create_judge(self, name: str) -> Model:
        """Create an LLM judge with the agent's provider and keys. `name` overrides the agent's model."""
        member, namespace = self._revision.members[0], self._revision.agent.namespace
        variables: dict[str, str] = {
            CONFIG_VARIABLE: read_container(member.manifest).environment[CONFIG_VARIABLE]
        }
        variables |= {
            credential.env: key
            for credential in member.credentials
            if (key := self._secrets.get(namespace, credential))
        }
        variables |= RunOverrides(self._model, self._base_url, os.environ)(member, variables)
        config = AgentConfig.model_validate_json(variables[CONFIG_VARIABLE]).model
        config = config.model_copy(update={"model": name.removeprefix(f"{config.type}:") or config.model})
        # Provider SDKs read keys from the environment. The repository chooses the URL, so they must not
        # find the user's own.
        keys = {
            variable: key
            for variable, key in variables.items()
            if variable.endswith("_API_KEY") or variable.startswith(_AWS_KEYS)
        }
        with patch.dict(os.environ, inherit_variables(os.environ) | keys | {"HOME": os.devnull}, clear=True):
            models = [_RetryingModel(create_model(variant)) for variant in list_variants(config)]
        # The judge answers with a tool call, for which a model may demand another API.
        return FallbackModel(*models, fallback_on=_demands_another_variant) if models[1:] else models[0]


def _demands_another_variant(error: Exception) -> bool:
    return any(
        word in str(error).lower() for word in ("/responses", "encrypted", "cachepoint", "maximum tokens")
    )


class _RetryingModel(WrapperModel):
    """Gives a judge the same retries and error messages as an agent."""

    async def request(self, *arguments: Any, **options: Any) -> ModelResponse:
        delays, quota = iter(RETRY_DELAYS), QuotaWait()
        while True:
            try:
                return await self.wrapped.request(*arguments, **options)
            except Exception as error:
                explained = explain_error(error, self.wrapped)
                if explained.failure.reason == RATE_LIMITED:
                    delay = quota.next_delay(explained)
                else:
                    delay = retry_delay(explained, delays)
                if delay is None:
                    raise explained from None
                await asyncio.sleep(delay)


def _require_verdict(turns: Sequence[Mapping[str, Any]]) -> None:
    """Raise ApplyError if the agent or a sub-agent failed for a reason other than its behavior."""
    for turn in turns:
        if (failure := turn["failure"]) and failure["reason"] not in _AGENT_FAULTS:
            raise ApplyError(f"{failure['message']} ({failure['reason']})", failure["hint"])
        for call in turn["calls"]:
            if "turn" in call:
                _require_verdict([call["turn"]])
            elif (
                call["kind"] in ("shared", "dedicated")
                and call["status"] == "failed"
                and call["arguments"]["task"]
            ):
                raise ApplyError(f"the sub-agent `{call['name']}` failed: {call['result']}")
