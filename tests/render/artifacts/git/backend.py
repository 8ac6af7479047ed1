"""Serve repositories with `git http-backend`. Benchmarks run this module as a script."""

from __future__ import annotations

import functools
import os
import subprocess
import sys
import threading
from base64 import b64encode
from pathlib import Path

from tests.servers import Answer, Request, ScriptedServer
from tests.support import find_program, skip_or_fail


def git_backend(
    root: Path, *, version_2: bool = True, login: str | None = None, pusher: str | None = None
) -> Answer:
    """Serve the repositories under `root`, requiring `login` (`USER:PASSWORD`) if it is set.

    Setting `pusher` authenticates every request as that user, which allows pushes.
    """
    command = _program()

    def answer(request: Request) -> None:
        if login and request.headers["Authorization"] != f"Basic {b64encode(login.encode()).decode()}":
            request.reply(b"who are you?", 401, WWW_Authenticate='Basic realm="git"')
            return
        variables = _cgi(request, root, version_2=version_2)
        if pusher:
            variables["REMOTE_USER"] = pusher
        done = subprocess.run(command, input=request.body, capture_output=True, env=variables)
        # Write once, to avoid delays from Nagle's algorithm.
        request.wfile.write(_http(done.stdout))
        request.wfile.flush()

    return answer


@functools.cache
def _program() -> str:
    """Locate `git-http-backend`, which some systems package separately."""
    done = subprocess.run([find_program("git"), "--exec-path"], capture_output=True, check=True, text=True)
    found = Path(done.stdout.strip()) / "git-http-backend"
    if not found.exists():
        skip_or_fail("no `git http-backend` beside Git")
    return str(found)


def _cgi(request: Request, root: Path, *, version_2: bool) -> dict[str, str]:
    path, _, query = request.path.partition("?")
    variables = {
        "PATH": os.environ["PATH"],
        "GIT_CONFIG_GLOBAL": os.devnull,
        "GIT_CONFIG_NOSYSTEM": "1",
        "GIT_PROJECT_ROOT": str(root),
        "GIT_HTTP_EXPORT_ALL": "1",
        "REQUEST_METHOD": request.command,
        "PATH_INFO": path,
        "QUERY_STRING": query,
        "CONTENT_TYPE": request.headers.get("Content-Type", ""),
        "CONTENT_LENGTH": str(len(request.body)),
        "HTTP_CONTENT_ENCODING": request.headers.get("Content-Encoding", ""),
    }
    if version_2:
        variables["GIT_PROTOCOL"] = request.headers.get("Git-Protocol", "")
    return variables


def _http(output: bytes) -> bytes:
    """Convert CGI output to an HTTP response."""
    head, _, body = output.partition(b"\r\n\r\n")
    status = "200 OK"
    lines = []
    for line in head.decode().splitlines():
        name, _, value = line.partition(": ")
        if name == "Status":
            status = value
        else:
            lines.append(line)
    lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join((f"HTTP/1.1 {status}", *lines, "", "")).encode() + body


def main() -> None:
    """Serve the given directory until stdin closes, after printing the server's URL."""
    with ScriptedServer(git_backend(Path(sys.argv[1]))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        print(server.url, flush=True)
        sys.stdin.read()
        server.shutdown()


if __name__ == "__main__":
    main()
