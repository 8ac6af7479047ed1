"""Call MCP servers, including the gateway's endpoints for Dedicated agents."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final, TypeVar
from urllib.parse import urlsplit
from uuid import uuid4

import httpx2
from mcp import Client, MCPError, types
from mcp.client.sse import sse_client
from mcp.client.streamable_http import streamable_http_client

from kagent_runtime.config import AgentConfig, ServerParams
from kagent_runtime.engine import Turn, TurnError, root_cause
from kagent_runtime.protocol import CALL_ID_KEY
from kagent_runtime.tools import TASK_SCHEMA, AgentTool, ToolError, task_argument

_DEDICATED_PREFIX: Final = "http://127.0.0.1:8082/mcp/"
"""A configured MCP URL with this prefix stands for a Dedicated sub-agent, whose binding path follows."""
_PLACEHOLDER: Final = re.compile(r"__KAGENT_ENV\[(KAGENT_CREDENTIAL_\w+)\]__")
_CONNECT_SECONDS: Final = 30.0
_CALL_SECONDS: Final = 300.0
_GATEWAY_OUTAGE_SECONDS: Final = 90.0
"""How long to retry a call to a Dedicated sub-agent while the gateway is unavailable.

This leaves time for another replica to take over the task and send the actor a new member token.
"""

_Result = TypeVar("_Result")


async def open_tools(agent: AgentConfig, turn: Turn, stack: contextlib.AsyncExitStack) -> list[AgentTool]:
    """Connect to an agent's MCP servers, and return the tools that its configuration allows it to call.

    The connections stay open until `stack` is closed.
    """
    tools: dict[tuple[str, str], AgentTool] = {}
    for servers, sse in ((agent.http_tools, False), (agent.sse_tools, True)):
        for server in servers:
            url = server.params.url
            if url.startswith(_DEDICATED_PREFIX):
                tools[url, "invoke"] = await _DedicatedAgent(server.params, turn).tool()
                continue
            headers = {name: _expand(value) for name, value in server.params.headers.items()}
            session = _Session(server.params, headers, sse=sse)
            await stack.enter_async_context(session.connect())
            for tool in await session.select(server.tools):
                # If two bindings of a server include the same tool, the one that requires approval wins.
                if server.require_approval or (url, tool.name) not in tools:
                    call = partial(session.call, tool.name)
                    tools[url, tool.name] = AgentTool(
                        "tool",
                        tool.name,
                        tool.description or "",
                        tool.input_schema,
                        call,
                        server.require_approval,
                    )
    return list(tools.values())


def _expand(header: str) -> str:
    """Resolve a header value such as `__KAGENT_ENV[KAGENT_CREDENTIAL_X]__` from that environment variable.

    Such placeholders stand for values from Secrets. Any other value is returned unchanged.
    """
    match = _PLACEHOLDER.fullmatch(header)
    if match is None:
        return header
    if match[1] not in os.environ:
        raise TurnError(
            "MCP_CREDENTIAL_MISSING",
            f"an MCP header needs {match[1]}, which is not set",
            "provide the Secret that `headersFrom` names",
        )
    return os.environ[match[1]].strip()


class _Session:
    """One connection to an MCP server. Calls are never retried, because they may have side effects."""

    _client: Client

    def __init__(self, params: ServerParams, headers: Mapping[str, str], *, sse: bool = False) -> None:
        self._params = params
        self._headers = dict(headers)
        self._sse = sse
        url = urlsplit(params.url)
        self._name = f"MCP server {url.netloc}{url.path}"
        self._connect_seconds = params.timeout or _CONNECT_SECONDS
        self._call_seconds = params.sse_read_timeout or max(self._connect_seconds, _CALL_SECONDS)
        self._status = 0

    @contextlib.asynccontextmanager
    async def connect(self) -> AsyncIterator[None]:
        # The SDK raises connection errors when its task group exits. Keep the caller's errors out of it.
        caller_error = None
        try:
            async with contextlib.AsyncExitStack() as stack:
                client = Client(
                    await self._transport(stack),
                    read_timeout_seconds=self._connect_seconds,
                    mode="legacy" if self._sse else "auto",
                )
                async with asyncio.timeout(self._connect_seconds):
                    self._client = await stack.enter_async_context(client)
                try:
                    yield
                except Exception as error:
                    caller_error = error
        except Exception as error:
            raise caller_error or self._unavailable(error) from None
        if caller_error is not None:
            raise caller_error

    async def select(self, names: list[str]) -> list[types.Tool]:
        try:
            async with asyncio.timeout(self._connect_seconds):
                page = await self._client.list_tools()
                offered = {tool.name: tool for tool in page.tools}
                while page.next_cursor:
                    page = await self._client.list_tools(cursor=page.next_cursor)
                    offered |= {tool.name: tool for tool in page.tools}
        except Exception as error:
            raise self._unavailable(error) from None
        if missing := [name for name in names if name not in offered]:
            raise TurnError(
                "MCP_TOOL_MISSING",
                f"{self._name} has no tool `{missing[0]}`",
                "correct the tool list in the AgentTemplate",
            )
        return [offered[name] for name in names or offered]

    async def call(self, name: str, arguments: dict[str, Any], meta: Any = None) -> str:
        try:
            json.dumps(arguments, allow_nan=False)  # The MCP SDK would send NaN and infinity as null.
        except ValueError:
            raise ToolError("Numbers in the arguments must be finite.") from None
        try:
            result = await self._client.call_tool(name, arguments, self._call_seconds, meta=meta)
        except MCPError as error:
            if self._status > 400 or error.code in (types.CONNECTION_CLOSED, types.REQUEST_TIMEOUT):
                raise self._unavailable(error) from None
            raise ToolError(error.message) from None
        except Exception as error:
            raise self._unavailable(error) from None
        text = "\n".join(map(_content_text, result.content))
        if not text and result.structured_content is not None:
            text = json.dumps(result.structured_content)
        if result.is_error:
            raise ToolError(text)
        return text

    async def _transport(self, stack: contextlib.AsyncExitStack) -> Any:
        http = httpx2.AsyncClient(
            headers=self._headers,
            timeout=httpx2.Timeout(self._connect_seconds, read=None),
            verify=not self._params.tls_insecure_skip_verify,
            event_hooks={"response": [self._record_status]},
        )
        if self._sse:
            return sse_client(self._params.url, httpx_client_factory=lambda *_args, **_kwargs: http)
        await stack.enter_async_context(http)
        return streamable_http_client(
            self._params.url, http_client=http, terminate_on_close=self._params.terminate_on_close
        )

    async def _record_status(self, response: httpx2.Response) -> None:
        """Save a response's HTTP status for error messages, because the MCP SDK's exceptions omit it."""
        if self._sse or response.request.method == "POST":
            self._status = response.status_code

    def _unavailable(self, error: BaseException) -> TurnError:
        error = root_cause(error)
        cause = f"HTTP {self._status}" if self._status >= 300 else str(error) or type(error).__name__
        hint = "check that the server is running and reachable from the actor"
        if self._status in (401, 403):
            hint = "check the credentials in the server's `headersFrom`"
        return TurnError("MCP_UNAVAILABLE", f"cannot use {self._name}: {cause}", hint)


def _content_text(content: types.ContentBlock) -> str:
    if isinstance(content, types.TextContent):
        return content.text
    if isinstance(content, types.EmbeddedResource) and isinstance(
        content.resource, types.TextResourceContents
    ):
        return content.resource.text
    if isinstance(content, types.ResourceLink):
        return str(content.uri)
    return f"[{content.type} content omitted: this agent reads only text]"


class _DedicatedAgent:
    """Calls a Dedicated sub-agent through the gateway.

    Each call has an ID, so that a retry waits for the original task instead of starting a second one.
    """

    def __init__(self, params: ServerParams, turn: Turn) -> None:
        path = params.url.removeprefix(_DEDICATED_PREFIX)
        url = f"{os.environ['KAGENT_TOOLS_URL'].rstrip('/')}/mcp/{path}"
        self._params = ServerParams(url=url, sse_read_timeout=params.sse_read_timeout)
        self._name = re.sub("[-.]", "_", path.rpartition("/")[2])
        self._turn = turn
        self._busy = asyncio.Lock()  # the child accepts one task at a time

    async def tool(self) -> AgentTool:
        [invoke] = await self._retry(lambda session: session.select(["invoke"]), long_running=False)
        return AgentTool("dedicated", self._name, invoke.description or "", TASK_SCHEMA, self._invoke)

    async def _invoke(self, arguments: dict[str, Any]) -> str:
        task, meta = task_argument(arguments), {CALL_ID_KEY: str(uuid4())}
        try:
            async with self._busy, asyncio.timeout(self._params.sse_read_timeout):
                return await self._retry(
                    lambda session: session.call("invoke", {"task": task}, meta), long_running=True
                )
        except TimeoutError:
            raise TurnError(
                "SUBAGENT_TIMEOUT",
                f"Dedicated agent `{self._name}` did not answer in time",
                "give it a smaller task",
            ) from None

    async def _retry(
        self, action: Callable[[_Session], Awaitable[_Result]], *, long_running: bool
    ) -> _Result:
        """Call `action` on a new MCP session, retrying for up to `_GATEWAY_OUTAGE_SECONDS`.

        With `long_running`, that period restarts whenever an established connection breaks, because proxies
        disconnect long calls even when the gateway is healthy.
        """
        last_contact = time.monotonic()
        while True:
            session = _Session(self._params, {"authorization": f"Bearer {self._turn.token}".strip()})
            connected = False
            try:
                async with session.connect():
                    connected = True
                    return await action(session)
            except TurnError as error:
                if connected and long_running:
                    last_contact = time.monotonic()
                if time.monotonic() - last_contact > _GATEWAY_OUTAGE_SECONDS:
                    raise TurnError(
                        "SUBAGENT_UNAVAILABLE",
                        f"cannot call Dedicated agent `{self._name}`: {error.message}",
                        "check that actors can reach RenderConfig's `tools.url` and trust its certificate",
                    ) from None
            await asyncio.sleep(0.5)
