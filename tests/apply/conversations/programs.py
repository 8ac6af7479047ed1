"""The real server and runtime, for a fork server that has already imported them."""

from __future__ import annotations

import gc
import os
import threading
from functools import partial
from importlib import import_module
from typing import Any
from unittest.mock import patch

from kagent_apply.gateway.reader import TaskLimits
from kagent_apply.runtime import process
from kagent_apply.server import components
from kagent_apply.server.app import serve
from kagent_apply.settings.model import Settings
from tests.apply.e2e import fork_server_program

_WARM = (
    "kagent_apply.runtime.python.agent",
    "pydantic_ai.models.openai",
    "pydantic_ai.providers.openai",
    "openai.resources.chat",
    "kagent_apply.runtime.python.mcp",
    "mcp.server",
    "uvicorn",
)


def run(child: fork_server_program.Child, order: dict[str, Any]) -> None:
    if "environment" in order:
        os.environ.update(order["environment"])
        threading.Thread(target=partial(child.ready, port=0), daemon=True).start()
        process.run("python")
    else:
        limits = partial(TaskLimits, lease_seconds=0.6, poll_interval=0.03)
        with patch.object(components, "TaskLimits", limits), serve(Settings(**order["settings"])):
            child.ready(port=0)


if __name__ == "__main__":
    for name in _WARM:
        import_module(name)
    gc.freeze()
    fork_server_program.main(run)
