"""A fake actor process whose arguments select its behavior. It records its PID in `$LIVES`.

- `serve` runs until SIGTERM, and `stubborn` ignores SIGTERM.
- `late` fails its probe until a file named `ready` appears.
- `flood` writes output forever.
- `fork` starts two children, one of them in a new session.
- `daemon` leaves an orphaned grandchild, and `generations` starts a chain of three descendants.
"""

from __future__ import annotations

import http.server
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path


class _Probe(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(503 if sys.argv[1] == "late" and not Path("ready").exists() else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        pass


def _mark() -> None:
    directory = Path(os.environ["LIVES"])
    (directory / f"{os.environ['KAGENT_NAME']}.{os.getpid()}").touch()


def _fork() -> None:
    sleeper = [sys.executable, "-c", "import time; time.sleep(600)"]
    for own_session in (False, True):
        child = subprocess.Popen(sleeper, start_new_session=own_session)
        (Path(os.environ["LIVES"]) / f"{os.environ['KAGENT_NAME']}.{child.pid}").touch()


def _leave_a_daemon() -> None:
    again = "import subprocess, sys; print(subprocess.Popen(sys.argv[1:],\
 stdout=2, start_new_session=True).pid)"
    sleeper = [sys.executable, "-c", "import time; time.sleep(600)"]
    reported = subprocess.run(
        [sys.executable, "-c", again, *sleeper], stdout=subprocess.PIPE, check=False
    ).stdout
    (Path(os.environ["LIVES"]) / f"daemon.{int(reported)}").touch()


def _leave_generations() -> None:
    again = """if True:
        import os, pathlib, subprocess, sys, time
        left = int(sys.argv[2])
        if left:
            command = [sys.executable, "-c", sys.argv[1], sys.argv[1], str(left - 1)]
            subprocess.Popen(command, start_new_session=True)
        pathlib.Path(os.environ["LIVES"], f"daemon.{os.getpid()}").touch()
        time.sleep(600)
    """
    subprocess.Popen([sys.executable, "-c", again, again, "2"], start_new_session=True)
    while len(list(Path(os.environ["LIVES"]).glob("daemon.*"))) < 3:
        time.sleep(0.01)


def main(behaviour: str) -> None:
    _mark()
    if behaviour == "fork":
        _fork()
    if behaviour == "daemon":
        _leave_a_daemon()
    if behaviour == "generations":
        _leave_generations()
    if behaviour == "stubborn":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["KAGENT_READYZ_PORT"])), _Probe)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    while True:
        if behaviour == "flood":
            sys.stdout.write("x" * 100 + "\n")
        else:
            time.sleep(0.01)


if __name__ == "__main__":
    main(*sys.argv[1:])
