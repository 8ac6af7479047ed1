"""Time `kagent-apply run -m`, from its start to its reply."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.installation import Installation
from bench.measure import Cost, run, user_environment, wait
from bench.speed.workload import Workload, tune_collector
from kagent_apply.cli.main import GC_THRESHOLDS
from kagent_local.conformance.model import scripted_model

_BARE_SCRIPT = """
import asyncio, sys
from pydantic_ai import Agent
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

async def main():
    model = OpenAIChatModel("scripted", provider=OpenAIProvider(base_url=sys.argv[1], api_key="none"))
    async with Agent(model, instructions="You answer questions.").run_stream("Hello") as result:
        print(await result.get_output(), flush=True)

asyncio.run(main())
"""


def first_reply(installation: Installation, directory: Path, _size: int) -> Iterator[Workload]:
    """Ask the agent from `init` one question, with a scripted model."""
    project = directory / "project"
    run(installation.kagent_render, "init", project)
    with scripted_model() as model:
        ours = (installation.kagent_apply, "run", "--path", project, "--base-url", model.url, "-m", "Hello")
        bare = (installation.python, "-c", tune_collector(GC_THRESHOLDS) + _BARE_SCRIPT, model.url)
        yield Workload(
            partial(_time_reply, directory, *ours),
            {"a bare pydantic-ai script": partial(_time_reply, directory, *bare)},
        )


def _time_reply(state: Path, *command: str | Path) -> Cost:
    environment = {**user_environment(), "XDG_STATE_HOME": str(state)}
    start = time.perf_counter()
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        reply = process.stdout.readline()
        seconds = time.perf_counter() - start
        errors = process.stderr.read()
        cpu_seconds = wait(process)
    if process.returncode or reply != b"You said: Hello\n":
        raise RuntimeError(f"unexpected reply {reply!r}: {errors.decode()}")
    return Cost(seconds, cpu_seconds)
