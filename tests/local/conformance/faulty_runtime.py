"""Run kagent-runtime with the fault that the first argument names."""

from __future__ import annotations

import asyncio
import json
import os
import sys
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from kagent_runtime import process
from kagent_runtime.engine import Engine, Turn
from kagent_runtime.replay import PastTurn
from kagent_runtime.tasks import Actor

FAULT = sys.argv[1]


class FaultyEngine:
    def __init__(self, engine: Engine) -> None:
        self.engine, self.skills = engine, engine.skills

    def restore(self, past: PastTurn, directory: Path) -> None:
        self.engine.restore(past, directory)

    async def run(self, turn: Turn) -> None:
        if FAULT == "ignores-denials":
            turn.decisions = [replace(decision, approved=True) for decision in turn.decisions]
        if FAULT == "saves-to-tmp":
            turn.directory = Path(os.environ["TMPDIR"])
        if FAULT == "shares-history-with-copies":
            turn.directory = turn.directory.parent
        if FAULT == "ignores-cancellation":  # The same engine would wait for the canceled turn.
            self.engine = process.load_engine(None, os.environ)
        answer = self.engine.run(turn)
        await (asyncio.shield(answer) if FAULT == "ignores-cancellation" else answer)


if __name__ == "__main__":
    config = json.loads(os.environ["KAGENT_CONFIG_JSON"])
    if FAULT == "offers-all-tools":
        del config["http_tools"][0]["tools"]
    if FAULT == "shares-tools-with-children":
        config["sub_agents"][0]["http_tools"] = config["http_tools"]
    os.environ["KAGENT_CONFIG_JSON"] = json.dumps(config)
    with patch.object(process, "Actor", lambda engine, *rest: Actor(FaultyEngine(engine), *rest)):
        process.run(None)
