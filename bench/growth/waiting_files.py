"""Measure the server's memory while turns with large files wait for a worker."""

from __future__ import annotations

import base64
import json
import re
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import httpx
from a2a.types.a2a_pb2 import ROLE_USER, Message, Part, SendMessageRequest

from bench.growth.results import Result, Size
from kagent_runtime.protocol.attachments import MAX_FILE_BYTES, MAX_INPUT_BYTES
from tests.apply.agents.assistant import commit_assistant
from tests.apply.shipped import ShippedSettings, read_http_url
from tests.images import png
from tests.polling import wait_until

TURNS = 60
LIMIT_MIB = 400
AGENT = "agent-team/assistant"


def waiting_files(directory: Path, _: Size) -> Iterator[Result]:
    """Send the largest image and a long text in each of 60 turns at once, and read the peak. Needs Linux."""
    image = png().ljust(MAX_FILE_BYTES, b"\0")
    text = "x" * (MAX_INPUT_BYTES - 8192)
    for transport, open_stream in ("HTTP", _stream_over_http), ("gRPC", _stream_over_grpc):
        # All turns must still be waiting when the memory is read.
        flags = "--queue-timeout=15m", "--repo=repo", "--secrets=secrets.yaml", "--max-actors=1"
        shipped = ShippedSettings(directory / transport)
        with (
            commit_assistant(directory / transport) as assistant,
            shipped.serve(*flags) as server,
            ExitStack() as streams,
        ):
            url = f"{read_http_url(server)}/agents/{AGENT}"
            _stream_over_http(shipped, url, streams, "hold", b"")  # This turn takes the only worker.
            wait_until(lambda: bool(assistant.held))
            address = url if transport == "HTTP" else server.address
            with ThreadPoolExecutor(TURNS) as pool:
                list(pool.map(partial(open_stream, shipped, address, streams, text), [image] * TURNS))
            status = Path(f"/proc/{server.process.pid}/status").read_text()
        peak, held = (int(re.findall(rf"{name}:\s+(\d+)", status)[0]) >> 10 for name in ("VmHWM", "VmRSS"))
        label = f"peak memory, {TURNS} waiting turns with files, {transport}"
        yield Result(label, peak / LIMIT_MIB, 1, f"{LIMIT_MIB} MiB; the peak is {peak}, then {held}")


def _stream_over_http(
    shipped: ShippedSettings, url: str, streams: ExitStack, text: str, image: bytes
) -> None:
    parts = [{"text": text}]
    if image:
        parts.append({"raw": base64.b64encode(image).decode()})
    body = {"message": {"messageId": str(uuid.uuid4()), "role": "ROLE_USER", "parts": parts}}
    http = streams.enter_context(
        httpx.Client(trust_env=False, timeout=120, verify=shipped.ssl_context(), headers=shipped.headers)
    )
    response = streams.enter_context(http.stream("POST", f"{url}/message:stream", json=body))
    lines = response.raise_for_status().iter_lines()
    streams.callback(list, [lines])  # Dropping the iterator would close the stream.
    first_event = next(line for line in lines if line.startswith("data: "))  # Keep-alives can precede it.
    if "task" not in json.loads(first_event.removeprefix("data: ")):
        raise RuntimeError("the message was refused")


def _stream_over_grpc(
    shipped: ShippedSettings, address: str, streams: ExitStack, text: str, image: bytes
) -> None:
    message = Message(message_id=str(uuid.uuid4()), role=ROLE_USER, parts=[Part(text=text), Part(raw=image)])
    channel = streams.enter_context(shipped.channel(address))
    send = channel.unary_stream("/lf.a2a.v1.A2AService/SendStreamingMessage")
    events = send(SendMessageRequest(tenant=AGENT, message=message).SerializeToString())
    streams.callback(events.cancel)
    next(events)
