"""Measure the server's memory while one caller asks for large replies and does not read them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import Mock

from bench.growth.results import Result, Size
from bench.measure import read_peak_memory
from tests.apply.agents.harness import agent, commit_agents
from tests.apply.clients.unread import leave_unread
from tests.apply.server.a2a_calls import Caller, message
from tests.apply.shipped import ShippedSettings, read_http_url

REQUESTS = 350
LIMIT_MIB = 400


def unread_replies(directory: Path, _: Size) -> Iterator[Result]:
    """Send 350 requests at once to a server with the shipped settings, and read its peak memory. Needs Linux.

    A full page of tasks has 3 MB, and took 8 MiB with its copies before unread replies were limited.
    """
    commit_agents(directory, "https://model.example.com/v1", agent("assistant"))
    for binding in "GRPC", "JSONRPC":
        for method in "ListTasks", "SubscribeToTask":
            peak = _measure_peak_mib(directory, binding, method)
            label = f"peak memory, {REQUESTS} unread replies to {method}, {binding}"
            yield Result(label, peak / LIMIT_MIB, 1, f"{LIMIT_MIB} MiB; the peak is {peak}")


def _measure_peak_mib(directory: Path, binding: str, method: str) -> int:
    shipped = ShippedSettings(directory / binding / method)
    with (
        shipped.serve(f"--repo={directory}/repo", "--echo") as server,
        ExitStack() as unread,
    ):
        addresses = Mock(address=server.address, http_url=read_http_url(server))
        headers = shipped.headers | {"x-kagent-after-event": "0"}
        caller = Caller(addresses, binding, "agent-team/assistant", headers, ca_file=shipped.ca_file)
        task = {"contextId": ""}
        for _ in range(3):
            sent = message("x" * 480_000) | {"contextId": task["contextId"]}
            task = caller.call("SendMessage", message=sent)["task"]
        page = {"contextId": task["contextId"], "includeArtifacts": True}
        params = page if method == "ListTasks" else {"id": task["id"]}
        caller.call(method, **params)  # This raises an error if the request is invalid.
        requests = [leave_unread(unread, caller, method, **params) for _ in range(REQUESTS)]
        for wait_for_reply in requests:
            wait_for_reply()
        return read_peak_memory(server.process.pid) >> 20
