"""A real API server with the shipped CRDs, and the programs that run beside it."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from tests.api_server import ApiServer
from tests.cluster.definitions import shipped_crd
from tests.support import REPOSITORY, find_program

EXAMPLE = REPOSITORY / "examples/cluster"
RENDERED_KINDS = ("PreparedRevision", "PreparedActorTemplate", "PreparedSkill")

_TIMEOUT_SECONDS = 120

Object = dict[str, Any]


def read_example(path: str) -> Any:
    """Read the only object in a file of `examples/cluster`."""
    return yaml.safe_load((EXAMPLE / path).read_text())


class Cluster(ApiServer):
    """An API server that accepts rendered output. The programs that it starts end with it."""

    def __init__(self) -> None:
        super().__init__()
        self._programs: dict[Path, subprocess.Popen[bytes]] = {}

    def prepare(self) -> None:
        """Install the CRDs of the rendered objects, and start Kubernetes' garbage collector.

        Argo CD prunes in the foreground, which only the collector completes. It looks for new CRDs every
        30 seconds, so define any other kinds first if a test will prune them.
        """
        for kind in RENDERED_KINDS:
            self.define(shipped_crd(kind))
        collector = [find_program("kube-controller-manager"), f"--kubeconfig={self.kubeconfig}"]
        collector += ["--controllers=garbagecollector", "--secure-port=0", "--leader-elect=false"]
        self.start_program("garbage-collector", collector, os.environ)

    def start_program(self, name: str, command: list[str], environment: Mapping[str, str]) -> None:
        """Start a program that must keep running. It logs to `NAME.log` in `directory`."""
        path = self.directory / f"{name}.log"
        with path.open("wb") as log:
            process = subprocess.Popen(command, cwd=self.directory, env=environment, stdout=log, stderr=log)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        self._programs[path] = process

    def run_kubectl(self, *args: str) -> str:
        """Run a kubectl command that must succeed, and return its output."""
        result = self.kubectl(*args)
        assert result.status == 0, result.err
        return result.out

    def apply(self, objects: Iterable[Object], *options: str) -> None:
        path = self.directory / "objects.yaml"
        path.write_text(yaml.safe_dump_all(objects))
        self.run_kubectl("apply", "--server-side", f"--filename={path}", *options)

    def delete_rendered_objects(self) -> None:
        self.run_kubectl("delete", ",".join(RENDERED_KINDS), "--all", "--all-namespaces")

    def wait_for(self, read: Callable[[], Any], is_done: Callable[[Any], object]) -> Any:
        """Call `read` until `is_done` accepts its result, and return that. Fail if a program has exited."""
        deadline = time.monotonic() + _TIMEOUT_SECONDS
        while not is_done(result := read()):
            for log, process in self._programs.items():
                assert process.poll() is None, f"{log.stem} has exited:\n{log.read_text()[-4000:]}"
            assert time.monotonic() < deadline, f"timed out with:\n{yaml.safe_dump(result)}"
            time.sleep(0.1)
        return result
