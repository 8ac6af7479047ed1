"""Ask an Ollama server, before a request is sent, whether its model will read all of it.

Ollama does not reject a long conversation, but drops its oldest messages. Only its own API can turn that off,
and no engine speaks that API. It does state two facts there, neither of which runs the model:

- `GET /api/ps` lists the context window of each loaded model.
- `POST /api/chat` with `_debug_render_only` is a *dry run*, which returns the prompt that is left after the
  dropping. That field is undocumented, so `tests/runtime/test_ollama.py` checks it against the real server.

The dry run starts with an extra message, which stands for the reply. Ollama drops that one first, so if it is
still in the prompt, the whole conversation fits, and so does a reply of that length.

Neither fact applies to Ollama's MLX runner, which drops nothing, and lists only a recommended window.

Users reach Ollama as a server that imitates OpenAI or Anthropic, so its configuration does not identify it.
The first `GET /api/ps` does. A server that does not answer it as Ollama would is not asked again.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

import httpx2
from pydantic import BaseModel, ValidationError
from pydantic_ai.messages import ModelResponse, ThinkingPart, ToolReturnPart
from pydantic_ai.tools import ToolDefinition

from kagent_runtime.config import ModelConfig
from kagent_runtime.engine import TurnError
from kagent_runtime.models.client import create_http_client
from kagent_runtime.models.history import part_files, part_text, read_arguments
from kagent_runtime.models.requests import CompletionRequest
from kagent_runtime.providers.access import find_key
from kagent_runtime.providers.errors.hints import is_provider_url
from kagent_runtime.providers.errors.sanitizing import sanitize_error
from kagent_runtime.providers.openrouter import is_openrouter

_LIST_SECONDS: Final = 10.0
_DRY_RUN_SECONDS: Final = 120.0
_IMITATED_PROVIDERS: Final = ("ollama", "openai", "anthropic", "mistral")
"""The types of provider whose API Ollama serves."""
_TEMPORARY_STATUSES: Final = (408, 429, 502, 503, 504)
_FAILURES: Final = (httpx2.HTTPError, httpx2.InvalidURL, TimeoutError, ValueError, TurnError)

_logger = logging.getLogger(__name__)


class Fit(Enum):
    """Whether a request fits the model's context window, together with a reply."""

    FITS = auto()
    OVERFLOWS = auto()
    UNANSWERED = auto()
    """The server is Ollama, or may be, but has not answered the question."""
    NOT_ASKED = auto()
    """The model does not run in Ollama."""


@dataclass(frozen=True, slots=True)
class Statement:
    """What a server has said about a request. `window` is in tokens, or None if it enforces none."""

    fit: Fit
    window: int | None = None


class _Identity(Enum):
    UNKNOWN = auto()
    OLLAMA = auto()
    OTHER = auto()
    UNDECIDED = auto()
    """The one request that any server may get has met an outage."""


class _RemoteModelError(Exception):
    """Ollama passes a model's requests on to another server, although the model's name does not say so."""


class _Details(BaseModel):
    format: str = ""


class _LoadedModel(BaseModel):
    name: str
    context_length: int | None = None
    details: _Details = _Details()

    @property
    def runs_in_mlx(self) -> bool:
        # Ollama's own test: https://github.com/ollama/ollama/blob/v0.40.26/server/images.go#L101-L103
        return self.details.format == "safetensors"


class _Listing(BaseModel):
    """The answer to `GET /api/ps`."""

    models: list[_LoadedModel]


class ModelServers:
    """The model servers of one process, and what it has learned about them.

    Attributes:
        reported: The models for which the user has been told that Ollama does not answer.
    """

    def __init__(self) -> None:
        self.reported: set[tuple[str, str]] = set()
        self._servers: dict[httpx2.URL, _Server] = {}

    async def ask(self, request: CompletionRequest) -> Statement:
        """Return what the model's server states about `request`. A failure to ask is never an error."""
        model = request.context.model
        if not _may_run_in_ollama(model):
            return Statement(Fit.NOT_ASKED)
        try:
            url = httpx2.URL(model.base_url)
        except httpx2.InvalidURL:  # The real request fails too, and explains why.
            return Statement(Fit.NOT_ASKED)
        # A proxy may serve Ollama under a path, as in `https://example.com/ollama/v1`.
        root = url.copy_with(path=url.path.rstrip("/").removesuffix("/v1") + "/")
        if root not in self._servers:
            self._servers[root] = _Server(root)
        return await self._servers[root].ask(request)


def _may_run_in_ollama(model: ModelConfig) -> bool:
    if is_provider_url(model.base_url) or is_openrouter(model.base_url):
        return False
    # Ollama passes every request for such a model on to its hosted service.
    if model.model.endswith((":cloud", "-cloud")):
        return False
    return model.type in _IMITATED_PROVIDERS


class _Server:
    """A server that may be Ollama, whose own API would then be under `root`."""

    def __init__(self, root: httpx2.URL) -> None:
        self._root = root
        self._identity = _Identity.UNKNOWN
        self._identifying = asyncio.Lock()  # Sub-agents send their first requests in parallel.
        self._ignores_dry_run: set[str] = set()
        self._remote_models: set[str] = set()

    async def ask(self, request: CompletionRequest) -> Statement:
        model = request.context.model
        async with self._identifying:
            if model.type == "ollama":
                self._identity = _Identity.OLLAMA
            if self._identity is _Identity.UNKNOWN:
                await self._identify(model)
        if self._identity is _Identity.UNDECIDED:
            return Statement(Fit.UNANSWERED)
        if self._identity is not _Identity.OLLAMA or model.model in self._remote_models:
            return Statement(Fit.NOT_ASKED)
        window = None
        try:
            async with self._connect(model) as client:
                candidates = await _find_candidates(client, model.model)
                if candidates and all(each.runs_in_mlx for each in candidates):
                    return Statement(Fit.FITS)
                windows = [each.context_length for each in candidates if each.context_length]
                if not windows:
                    raise ValueError("it does not state the model's context window")
                # A response has surely overrun only if it exceeds every window that may apply to it.
                if not any(each.runs_in_mlx for each in candidates):
                    window = max(windows)
                return Statement(await self._run_dry(client, request, min(windows)), window)
        except _RemoteModelError:
            self._remote_models.add(model.model)
            return Statement(Fit.NOT_ASKED)
        except _FAILURES as error:
            _logger.info("cannot ask Ollama whether a request fits: %s", _describe(error))
            return Statement(Fit.UNANSWERED, window)

    async def _identify(self, model: ModelConfig) -> None:
        # Another server gets only this one request, even if it fails or the task is canceled meanwhile.
        self._identity = _Identity.UNDECIDED
        try:
            async with self._connect(model) as client:
                await _list_models(client)
        except (httpx2.ConnectError, httpx2.ConnectTimeout, httpx2.ProxyError):
            self._identity = _Identity.UNKNOWN  # Nothing has reached the server, which may start later.
        except _FAILURES as error:
            if _is_temporary(error):
                _logger.info("cannot tell whether `%s` runs in Ollama: %s", model.model, _describe(error))
            else:
                self._identity = _Identity.OTHER
        else:
            self._identity = _Identity.OLLAMA

    def _connect(self, model: ModelConfig) -> httpx2.AsyncClient:
        """Create a client that sends the same credentials as the model's own requests."""
        client = create_http_client(model)
        client.base_url = self._root.copy_with(query=None)
        client.params = self._root.params
        key = find_key(model)
        if key and model.type == "anthropic":
            client.headers["x-api-key"] = key
        elif key:
            client.headers["authorization"] = f"Bearer {key}"
        client.headers.update(model.headers)
        return client

    async def _run_dry(self, client: httpx2.AsyncClient, request: CompletionRequest, window: int) -> Fit:
        """Return whether the server would keep all of `request`, and have room for the reply."""
        name = request.context.model.model
        if name in self._ignores_dry_run:
            return Fit.UNANSWERED
        marker = secrets.token_hex(4)
        placeholder = marker + " the" * _choose_room(request, window)  # Each word is one token.
        async with asyncio.timeout(_DRY_RUN_SECONDS):
            response = await client.post("api/chat", json=_build_dry_run(request, placeholder))
        match response.raise_for_status().json():
            case {"_debug_info": {"rendered_template": str(prompt)}}:
                return Fit.FITS if marker in prompt else Fit.OVERFLOWS
        # The server has run the model instead, which would double the time of every later request.
        self._ignores_dry_run.add(name)
        raise ValueError("it ignores `_debug_render_only`")


def _is_temporary(error: Exception) -> bool:
    """Return whether a failure could also have come from Ollama, or from a proxy in front of it."""
    if isinstance(error, httpx2.HTTPStatusError):
        return error.response.status_code in _TEMPORARY_STATUSES
    return isinstance(error, httpx2.TransportError | TimeoutError)


def _describe(error: Exception) -> str:
    """Describe a failure without the server's URL, which can have a credential."""
    if isinstance(error, httpx2.HTTPStatusError):
        # A denial may quote our key.
        answer = sanitize_error(error.response.text, is_about_key=error.response.status_code in (401, 403))
        return f"HTTP {error.response.status_code}: {answer}"
    if isinstance(error, ValidationError):
        return "its answer is not a list of models"
    return sanitize_error(str(error), is_about_key=False) or type(error).__name__


async def _list_models(client: httpx2.AsyncClient) -> list[_LoadedModel]:
    async with asyncio.timeout(_LIST_SECONDS):
        response = await client.get("api/ps")
    return _Listing.model_validate_json(response.raise_for_status().content).models


async def _find_candidates(client: httpx2.AsyncClient, name: str) -> list[_LoadedModel]:
    """Return the loaded models that a name may stand for, which is usually one."""
    candidates = _select_named(await _list_models(client), name)
    if not candidates:
        # A request without messages loads the model, as the real request would.
        response = await client.post("api/chat", json={"model": name, "messages": [], "stream": False})
        match response.raise_for_status().json():
            case {"remote_host": _}:
                raise _RemoteModelError
        loaded = await _list_models(client)
        # Models that share their weights are listed under the name of the one that was loaded first.
        candidates = _select_named(loaded, name) or loaded
    return candidates


def _select_named(models: list[_LoadedModel], name: str) -> list[_LoadedModel]:
    spellings = (name.lower(), f"{name.lower()}:latest")
    return [model for model in models if model.name.lower() in spellings]


def _choose_room(request: CompletionRequest, window: int) -> int:
    """Return the tokens to reserve for a reply: twice the longest so far, within 1/16 to 1/4 of a window."""
    replies = [each.usage.output_tokens for each in request.messages if isinstance(each, ModelResponse)]
    # The least room also covers the few words that an engine adds to a request.
    return min(max(2 * max(replies, default=0), window // 16), window // 4)


def _build_dry_run(request: CompletionRequest, placeholder: str) -> dict[str, Any]:
    """Return the body of a dry run, in which the message `placeholder` precedes the conversation."""
    context = request.context
    system = context.instructions
    if context.output:  # An engine may add the schema to the prompt.
        system += f"\n{context.output.json_schema}"
    messages: list[dict[str, Any]] = []
    if system:  # Without one, Ollama uses the model's own system prompt.
        messages.append({"role": "system", "content": system})
    messages.append({"role": "user", "content": placeholder})
    messages.append({"role": "assistant", "content": "OK"})
    messages.extend(_convert_messages(request))
    return {
        "model": context.model.model,
        "messages": messages,
        "tools": [_convert_tool(tool) for tool in context.tools],
        "stream": False,
        "options": {"num_predict": 1},  # in case the server ignores the next field
        "_debug_render_only": True,
    }


def _convert_tool(tool: ToolDefinition) -> dict[str, Any]:
    function = {"name": tool.name, "description": tool.description, "parameters": tool.parameters_json_schema}
    return {"type": "function", "function": function}


def _convert_messages(request: CompletionRequest) -> Iterator[dict[str, Any]]:
    """Yield the conversation in the format of Ollama's own API."""
    for message in request.messages:
        if isinstance(message, ModelResponse):
            yield _convert_response(message)
            continue
        for part in message.parts:
            images = [file.base64 for file in part_files(part) if file.is_image]
            converted = {"role": "user", "content": part_text(part), "images": images}
            if isinstance(part, ToolReturnPart):
                converted |= {"role": "tool", "tool_name": part.tool_name, "tool_call_id": part.tool_call_id}
            yield converted


def _convert_response(response: ModelResponse) -> dict[str, Any]:
    calls = []
    for call in response.tool_calls:
        function = {"name": call.tool_name, "arguments": read_arguments(call)}
        calls.append({"id": call.tool_call_id, "function": function})
    thoughts = [_read_thought(part) for part in response.parts if isinstance(part, ThinkingPart)]
    return {
        "role": "assistant",
        "content": response.text or "",
        "thinking": "".join(thoughts),
        "tool_calls": calls,
    }


def _read_thought(part: ThinkingPart) -> str:
    """Return the reasoning that an engine sends back, which takes room in the window too."""
    match part.provider_details:
        # Claude Code and Codex keep their API's own block. Ollama does not really encrypt the second kind.
        case {"thinking": str(text)} | {"encrypted_content": str(text)}:
            return text
    return part.content or part.signature or ""
