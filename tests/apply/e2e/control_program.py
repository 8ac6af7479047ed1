"""Serve the local backend over gRPC until killed. Usage: `control_program DIRECTORY`."""

from __future__ import annotations

import sys
import threading
from pathlib import Path

from kagent_apply.local.driver import open_echo
from tests.apply.control_server import serve_control


def main(directory: Path) -> None:
    """Start serving and print the address."""
    _, port = serve_control(open_echo(directory), "127.0.0.1:0")
    print(f"ready on 127.0.0.1:{port}", flush=True)
    threading.Event().wait()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
