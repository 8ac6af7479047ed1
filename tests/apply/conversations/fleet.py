"""Run servers and python runtimes as processes that can be killed and restarted quickly.

Substrate's Control API is a fake, and a gRPC proxy stands in for its router.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import grpc
from a2a.types import a2a_pb2, a2a_pb2_grpc

from kagent_local.conformance.mcp_server import serving_mcp
from kagent_runtime import protocol
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.conversations.harness import message
from tests.apply.e2e import actors, agents
from tests.apply.e2e.fork_server import ForkServer
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.shipped import ShippedSettings
from tests.ports import free_port

TIMEOUT = 120
_REVIEWER = {"params": {"url": "http://127.0.0.1:8082/mcp/reviewer"}, "tools": ["invoke"]}


def dial(address: str, shipped: ShippedSettings | None = None) -> grpc.Channel:
    """Open a separate connection that reconnects quickly and has a small, fixed receive window."""
    options = {
        "grpc.initial_reconnect_backoff_ms": 100,
        "grpc.max_reconnect_backoff_ms": 100,
        "grpc.use_local_subchannel_pool": 1,
        "grpc.http2.bdp_probe": 0,
    }
    open_channel = shipped.channel if shipped else grpc.insecure_channel
    return open_channel(address, list(options.items()))


class Router(grpc.GenericRpcHandler):  # type: ignore[misc]
    """Forwards calls to the root or child actor, like a proxy that limits the duration of streams.

    If `is_cutting`, a task's first stream ends after one event, and each later stream after a short time.
    """

    def __init__(self, route: Callable[[str], grpc.Channel]) -> None:
        self._route = route
        self.is_cutting = False
        self.cuts = 0

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        if protocol.ACTOR_HEADER not in dict(details.invocation_metadata):
            return None  # UNIMPLEMENTED

        def forward(requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
            headers: dict[str, Any] = dict(context.invocation_metadata())
            method: Any = self._route(headers[protocol.ACTOR_HEADER]).stream_stream(details.method)
            is_short = self.is_cutting and details.method.endswith("/SubscribeToTask")
            call = method(
                iter(list(requests)), metadata=list(headers.items()), timeout=0.5 if is_short else TIMEOUT
            )
            context.add_callback(call.cancel)
            try:
                if self.is_cutting and details.method.endswith("/SendStreamingMessage"):
                    yield next(call)
                    context.abort(grpc.StatusCode.DEADLINE_EXCEEDED, "stream timeout")
                yield from call
            except grpc.RpcError as error:
                self.cuts += error.code() is grpc.StatusCode.DEADLINE_EXCEEDED
                context.abort(error.code(), "upstream error")

        return grpc.stream_stream_rpc_method_handler(forward)


class Fleet:
    """One instance whose root has a Dedicated child. A PostgreSQL `store` gets two replicas.

    With a `policy`, which is the `spec` of an AccessPolicy, the root's MCP tool needs approval.
    """

    def __init__(
        self,
        forker: ForkServer,
        directory: Path,
        model_url: str,
        store: str,
        stack: ExitStack,
        policy: dict[str, Any] | None = None,
    ) -> None:
        self._forker, self._directory, self._stack = forker, directory, stack
        self._orders: dict[str, dict[str, Any]] = {}
        self._pids: dict[str, int] = {}
        self.servers = ["first", "second"] if store else ["first"]
        self.addresses = {
            name: f"127.0.0.1:{free_port()}" for name in (*self.servers, "root", "child", "tools")
        }
        self.shipped = ShippedSettings(directory)
        if policy is not None:
            write_access_file(Path(self.shipped.values["policy"]), kind="AccessPolicy", spec=policy)
        self._channels = {
            name: stack.enter_context(dial(address, self.shipped if name in self.servers else None))
            for name, address in self.addresses.items()
        }
        self.router = Router(lambda actor: self._channels["child" if actor.endswith("-1") else "root"])
        settings = {
            **self._start_substrate(),
            "repo": str(agents.upstream(directory / "repository").directory),
            "ref": "main",
            "store": store,
        }
        for name in self.servers:
            tools = self.addresses["tools"] if name == "first" else "127.0.0.1:0"
            own = {"listen": self.addresses[name], "tools_listen": tools, "state": str(directory / name)}
            self._start(name, settings=settings | own)
        model = {"type": "openai", "model": "scripted", "base_url": model_url}
        self._mcp_port = free_port()
        self._mcp_run = stack.enter_context(ExitStack())
        self.start_mcp()
        ledger = {"name": "ledger", "params": {"url": self.mcp.url}}
        roots_ledger = ledger if policy is None else ledger | {"require_approval": True}
        for name, bindings in ("root", [_REVIEWER, roots_ledger]), ("child", [ledger]):
            config = {"name": name, "instruction": name, "model": model, "http_tools": bindings}
            environment = {
                "KAGENT_CONFIG_JSON": json.dumps(config),
                "KAGENT_A2A_GRPC_ADDRESS": self.addresses[name],
                "KAGENT_READYZ_PORT": "0",
                "KAGENT_DATA_DIR": str(directory / name),
                "KAGENT_TOOLS_URL": f"http://{self.addresses['tools']}",
            }
            self._start(name, environment=environment)
        self.client = stack.enter_context(
            self.shipped.client(self.addresses[self.servers[-1]], timeout=TIMEOUT)
        )
        self.id = self.client.create(NAMESPACE, harness=HARNESS, template="incident-coordinator").id
        self.tenant = f"{NAMESPACE}/{self.id}"

    def start_mcp(self) -> None:
        """Start the MCP server, with an empty record of calls."""
        self.mcp = self._mcp_run.enter_context(serving_mcp(["record"], port=self._mcp_port))

    def stop_mcp(self) -> None:
        self._mcp_run.close()

    def kill_and_restart(self, name: str, *, loses_data: bool = False) -> None:
        self._forker.kill(self._pids[name])
        if loses_data:
            shutil.rmtree(self._directory / name)
        self._pids[name] = self._forker.start(**self._orders[name])["pid"]

    def read_audit_log(self) -> list[dict[str, Any]]:
        """Return the records of all servers, which append to one file."""
        return [json.loads(line) for line in (self._directory / "audit").read_text().splitlines()]

    def call(self, server: str | grpc.Channel, method: str, request: Any, **options: Any) -> Any:
        channel = self._channels[server] if isinstance(server, str) else server
        stub = a2a_pb2_grpc.A2AServiceStub(channel)  # type: ignore[no-untyped-call]
        request.tenant = self.tenant
        return getattr(stub, method)(request, timeout=TIMEOUT, wait_for_ready=True, **options)

    def stream(self, text: str, server: str | grpc.Channel = "first") -> Iterator[a2a_pb2.StreamResponse]:
        """Send a message whose ID is its text, so that sending it again replays the task's events."""
        request = a2a_pb2.SendMessageRequest(message=message(text, message_id=text))
        events: Iterator[a2a_pb2.StreamResponse] = self.call(server, "SendStreamingMessage", request)
        return events

    def _start(self, name: str, **order: Any) -> None:
        self._orders[name] = {"directory": str(self._directory), "name": name, **order}
        self._pids[name] = self._forker.start(**self._orders[name])["pid"]
        self._stack.callback(lambda: self._forker.kill(self._pids[name]))

    def _start_substrate(self) -> dict[str, Any]:
        address = self._stack.enter_context(actors.substrate(V1Control()))
        router = grpc.server(self._stack.enter_context(ThreadPoolExecutor(16)), [self.router])
        router_port = router.add_insecure_port("127.0.0.1:0")
        router.start()
        self._stack.callback(router.stop, None)
        return self.shipped.on_substrate(address, f"127.0.0.1:{router_port}")
