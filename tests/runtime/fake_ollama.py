"""Put Ollama's own API in front of a `World`'s provider. `test_ollama.py` runs the real server."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from kagent_local.conformance.model import ModelRequest
from tests.runtime.replies import count_tokens
from tests.runtime.rules import WINDOW
from tests.runtime.strict import World, open_world
from tests.servers import Answer, Request, serving


@dataclass
class FakeOllama:
    """A server that drops the oldest messages of a dry run until the rest fits its `window`.

    Attributes:
        world: Its models are at this server.
        listed_name: The name under which the model is listed once it is loaded.
        weights: The model's format. Ollama runs `safetensors` in MLX, which drops nothing.
        others: The entries of other loaded models.
        faults: What happens instead of the usual answer, by path.
        questions: The requests that did not go to the provider.
    """

    world: World
    listed_name: str = "test:latest"
    window: int = WINDOW
    weights: str = "gguf"
    others: list[dict[str, Any]] = field(default_factory=list)
    knows_dry_run: bool = True
    is_loaded: bool = False
    faults: dict[str, Answer] = field(default_factory=dict)
    questions: list[Request] = field(default_factory=list)
    dry_runs: list[dict[str, Any]] = field(default_factory=list)

    def __call__(self, request: Request) -> None:
        if "/v1/" in request.path:
            reply = self.world.provider(
                ModelRequest(request.path, {}, json.loads(request.body), lambda: True)
            )
            request.reply(str(reply.body).encode(), reply.status, Content_Type=reply.content_type)
            return
        self.questions.append(request)
        request.close_connection = True  # The handler would otherwise be reused for the next question.
        if request.path in self.faults:
            self.faults[request.path](request)
        elif request.path.endswith("/api/ps"):
            details = {"format": self.weights}
            model = {"name": self.listed_name, "context_length": self.window, "details": details}
            models = [model, *self.others] if self.is_loaded else self.others
            request.reply(json.dumps({"models": models}).encode(), Connection="close")
        else:
            request.reply(json.dumps(self._chat(json.loads(request.body))).encode(), Connection="close")

    def _chat(self, body: dict[str, Any]) -> dict[str, Any]:
        self.is_loaded = True
        if not body["messages"]:
            return {"done": True, "done_reason": "load"}
        self.dry_runs.append(body)
        if not (self.knows_dry_run and body["_debug_render_only"]):
            return {"message": {"role": "assistant", "content": "The"}, "done": True, "done_reason": "length"}
        texts = [message["content"] for message in body["messages"] if message["role"] != "system"]
        while self.weights == "gguf" and count_tokens(*texts) > self.window and len(texts) > 1:
            del texts[0]
        return {"_debug_info": {"rendered_template": " ".join(texts)}}


@contextlib.contextmanager
def open_ollama() -> Iterator[FakeOllama]:
    with open_world() as world:
        ollama = FakeOllama(world)
        with serving(ollama) as served:
            ollama.world = replace(world, origin=served.url)
            yield ollama
