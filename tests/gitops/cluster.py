"""A real API server with the shipped CRDs, and the programs that run beside it."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from tests.api_server import ApiServer
from tests.cluster.definitions import shipped_crd
from tests.polling import wait_until
from tests.support import REPOSITORY, find_program

EXAMPLE = REPOSITORY / "examples/cluster"
RENDERED_KINDS = ("PreparedRevision", "PreparedActorTemplate", "PreparedSkill")

_LISTENING = "0A"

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
        """Install the CRDs of the rendered objects, and start the garbage collector and the quota controller.

        Argo CD prunes in the foreground, which only the collector completes. It looks for new CRDs every
        30 seconds, so define any other kinds first if a test will prune them.
        """
        for kind in RENDERED_KINDS:
            self.define(shipped_crd(kind))
        collector = [find_program("kube-controller-manager"), f"--kubeconfig={self.kubeconfig}"]
        collector += [
            "--controllers=garbagecollector,resourcequota",
            "--secure-port=0",
            "--leader-elect=false",
        ]
        self.start_program("garbage-collector", collector, os.environ)

    def start_program(self, name: str, command: list[str], environment: Mapping[str, str]) -> None:
        """Start a program that must keep running. It logs to `NAME.log` in `directory`."""
        path = self.directory / f"{name}.log"
        with path.open("wb") as log:
            process = subprocess.Popen(command, cwd=self.directory, env=environment, stdout=log, stderr=log)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        self._programs[path] = process

    def list_listening_hosts(self) -> set[str]:
        """Return where the programs and their children listen on this machine, as /proc/net/tcp has it."""
        processes = [str(process.pid) for process in self._programs.values()]
        for parent in list(processes):
            processes += Path(f"/proc/{parent}/task/{parent}/children").read_text().split()
        files = set()
        for process in processes:
            with suppress(FileNotFoundError):  # A short-lived child, such as Git, may have ended.
                files |= {os.path.realpath(link) for link in Path(f"/proc/{process}/fd").iterdir()}
        sockets = {file.rpartition("/")[2] for file in files}
        hosts = set()
        for table in Path("/proc/net").glob("tcp*"):
            for row in map(str.split, table.read_text().splitlines()):
                if row[3] == _LISTENING and f"socket:[{row[9]}]" in sockets:
                    hosts.add(row[1].partition(":")[0])
        return hosts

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

        def read_while_running() -> Any:
            for log, process in self._programs.items():
                assert process.poll() is None, f"{log.stem} has exited:\n{log.read_text()[-4000:]}"
            return read()

        return wait_until(read_while_running, is_done, interval=0.1)
