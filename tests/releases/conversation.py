"""A conversation of the real python engine, with an image, a summary, a Shared sub-agent and both epochs.

The engine saves pydantic-ai's messages, so an upgrade of that library can break an old conversation as easily
as our own edits can. Reading the files without an error proves little. Instead, we freeze the requests that
the model gets for the next message, and a later release must send the same ones.
"""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from a2a.types import a2a_pb2

from kagent_local.conformance.model import Call, ModelRequest, Reply, ScriptedModel, scripted_model
from kagent_runtime.models.python.models import create_model
from tests.images import png
from tests.releases.installation import NAMESPACE, Installation

SOURCES = ("sandbox", "database")
"""Where the next turn finds the history. A sandbox that has lost its files catches up from the database."""


def _answer(request: ModelRequest) -> Reply:
    if request.prompt.startswith("Summarize"):
        return "The user is called Zoë."
    if request.prompt.startswith("Ask: ") and not request.results:
        return Call("researcher", {"task": request.prompt.removeprefix("Ask: ")})
    return f"Reply {len(request.texts('assistant')) + 1}."


@contextmanager
def _install(project: Path, scratch: Path) -> Iterator[tuple[Installation, ScriptedModel]]:
    with (
        scripted_model(_answer) as model,
        # A frozen revision cannot name the port of today's server.
        patch(
            "kagent_runtime.models.python.requests.create_model",
            lambda config: create_model(config.model_copy(update={"base_url": model.url})),
        ),
        Installation(scratch, project, engine="python") as installation,
    ):
        yield installation, model


def hold_conversation(project: Path, target: Path, scratch: Path) -> None:
    """Take four turns, of which the last makes the engine summarize the first. Save them in `target`."""
    with _install(project, scratch) as (installation, _), installation.serve_and_save(target) as client:
        instance = client.create(NAMESPACE, harness="runtime", template="assistant", request_id="frozen").id
        client.send(NAMESPACE, instance, "My name is Zoë.")
        client.send(NAMESPACE, instance, "Checkout is slow.")
        graph = a2a_pb2.Part(raw=png(), filename="graph.png")
        client.send(NAMESPACE, instance, "Here is its latency.", files=[graph])
        client.send(NAMESPACE, instance, "Ask: What was deployed?")


def continue_conversation(release: Path, source: str, scratch: Path) -> Any:
    """Send one more message to a release's conversation, and return the `messages` of each model request."""
    with _install(release / "projects/conversation", scratch) as (installation, model):
        installation.load(release / "conversation")
        if source == "database":
            shutil.rmtree(installation.sandboxes)
        with installation.serve() as client:
            (instance,) = client.list_instances(NAMESPACE).agent_instances
            assert not instance.withdrawn
            task = client.send(NAMESPACE, instance.id, "Ask: Who deployed it?")
            assert task.status.state == a2a_pb2.TASK_STATE_COMPLETED, task.status

    # The IDs of calls are random. Number them, so that each result must still belong to its call.
    text = json.dumps([body["messages"] for body in model.bodies])
    for number, call_id in enumerate(dict.fromkeys(re.findall(r'"id": "(\w+)"', text)), 1):
        text = text.replace(call_id, f"call-{number}")
    return json.loads(text)


def freeze_conversation(release: Path, scratch: Path) -> None:
    hold_conversation(release / "projects/conversation", release / "conversation", scratch / "first")
    for source in SOURCES:
        requests = continue_conversation(release, source, scratch / source)
        (release / f"conversation/next-from-{source}.json").write_text(json.dumps(requests, indent=1) + "\n")
