"""Call Dedicated sub-agents, which kagent-apply exposes as MCP servers with the single tool `invoke`.

Unlike other MCP calls, these are safe to repeat, so they survive a broken connection or a change of replica.
See docs/design/instance-lifecycle.md#calling-a-dedicated-agent.
"""

from __future__ import annotations

import asyncio
import os
import re
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeVar
from uuid import uuid4

from kagent_runtime.config import ServerParams
from kagent_runtime.engine import Turn
from kagent_runtime.protocol import CALL_ID_KEY, DEDICATED_PREFIX, NOTICES_KEY, usage
from kagent_runtime.tools.base import TASK_SCHEMA, AgentTool, ToolError, check_task
from kagent_runtime.tools.connection import Connection, UnavailableError
from kagent_runtime.tools.results import result_text

_GATEWAY_OUTAGE_SECONDS: Final = 90.0
"""How long to retry a call to a Dedicated sub-agent while kagent-apply is unavailable.

This leaves time for another replica to take over the task and send the actor a new bearer token.
"""

_Result = TypeVar("_Result")


class DedicatedAgent:
    """Calls a Dedicated sub-agent through kagent-apply.

    Each call has an ID, so that a retry waits for the original task instead of starting a second one.
    """

    def __init__(self, params: ServerParams, turn: Turn) -> None:
        path = params.url.removeprefix(DEDICATED_PREFIX)
        url = f"{os.environ['KAGENT_TOOLS_URL'].rstrip('/')}/mcp/{path}"
        self._params = ServerParams(url=url, sse_read_timeout=params.sse_read_timeout)
        self._name = re.sub("[-.]", "_", path.rpartition("/")[2])
        self._turn = turn
        self._busy = asyncio.Lock()  # the child accepts one task at a time

    async def tool(self) -> AgentTool:
        """Build the tool that gives the sub-agent a task. Raise UnavailableError if it cannot be reached."""
        offered = await self._retry(lambda connection: connection.list_tools(), long_running=False)
        return AgentTool(
            "dedicated",
            self._name,
            offered["invoke"].get("description", ""),
            TASK_SCHEMA,
            self._invoke,
            check_task,
        )

    async def _invoke(self, arguments: dict[str, Any]) -> str:
        task, meta = arguments["task"], {CALL_ID_KEY: str(uuid4())}
        try:
            async with self._busy, asyncio.timeout(self._params.sse_read_timeout):
                result = await self._retry(
                    lambda connection: connection.call("invoke", {"task": task}, meta), long_running=True
                )
        except TimeoutError:
            raise ToolError("The agent did not answer in time. Give it a smaller task.") from None
        totals = result.get("_meta") or {}
        # kagent-apply adds a sub-agent's tokens itself. After a rollback, it sends them here instead.
        self._turn.usage.merge(totals.get(usage.EXTENSION))
        for notice in totals.get(NOTICES_KEY, ()):
            self._turn.notify(str(notice), self._name)
        return result_text(result, self._turn)

    async def _retry(
        self, action: Callable[[Connection], Awaitable[_Result]], *, long_running: bool
    ) -> _Result:
        """Call `action` on a new connection, retrying for up to `_GATEWAY_OUTAGE_SECONDS`.

        Proxies disconnect long calls even when kagent-apply is healthy. With `long_running`, the retry period
        therefore starts again whenever an established connection breaks.
        """
        last_contact = time.monotonic()
        while True:
            connection = Connection(
                self._name, self._params, {"authorization": f"Bearer {self._turn.token}".strip()}
            )
            connected = False
            try:
                await connection.open()
                connected = True
                return await action(connection)
            except UnavailableError as error:
                if connected and long_running:
                    last_contact = time.monotonic()
                if time.monotonic() - last_contact > _GATEWAY_OUTAGE_SECONDS:
                    hint = "check that the sandbox can reach the RenderConfig's `subAgents.url`"
                    message = f"cannot call the Dedicated sub-agent `{self._name}`: {error}; {hint}"
                    raise UnavailableError(message) from None
            finally:
                connection.close()
            await asyncio.sleep(0.5)
