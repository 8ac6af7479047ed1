"""Run a private containerd, and let it unpack images as it would on a node."""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support import find_program


class Containerd:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._ctr = [find_program("ctr"), f"--address={directory}/socket", "--connect-timeout=60s"]

    def unpack(self, reference: str) -> Path:
        """Pull and mount an image, and return a directory with a copy of what was mounted."""
        subprocess.run(
            [*self._ctr, "images", "pull", "--plain-http", reference], check=True, stdout=subprocess.DEVNULL
        )
        target = Path(tempfile.mkdtemp(dir=self._directory))
        (target / "mount").mkdir()
        # The kernel removes the mount together with its namespace, however the test ends.
        isolated = ["unshare", "--mount", "sh", "-c", '"$@" && cp -a mount files', "sh"]
        mount = [*self._ctr, "images", "mount", reference, str(target / "mount")]
        subprocess.run([*isolated, *mount], cwd=target, check=True)
        return target / "files"


@contextmanager
def running_containerd() -> Iterator[Containerd]:
    if os.geteuid() != 0:
        pytest.skip("containerd needs root")
    # pytest's own directories can be too long for the path of a socket.
    with tempfile.TemporaryDirectory() as directory:
        config = Path(directory, "config.toml")
        config.write_text(
            f'version = 2\nroot = "{directory}/root"\nstate = "{directory}/state"\n'
            'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n'
            f'[grpc]\naddress = "{directory}/socket"\n'
        )
        with subprocess.Popen(
            [find_program("containerd"), f"--config={config}", "--log-level=error"]
        ) as process:
            try:
                yield Containerd(Path(directory))
            finally:
                process.terminate()
