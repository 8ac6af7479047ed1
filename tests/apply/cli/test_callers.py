"""Test isolation between callers, secret handling and reloading in a real server process."""

from __future__ import annotations

import hashlib
import json
import signal
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.apply.cli.addresses import free_address
from tests.apply.cli.real_server import AGENT, ServerProcess, commit, get_probe, running
from tests.apply.server.telemetry.collector import Collector, collecting
from tests.polling import wait_until
from tests.running import EXAMPLE, Run

pytestmark = pytest.mark.process

TOKENS = {name: hashlib.sha256(f"token of {name}".encode()).hexdigest() for name in ("ann", "bob", "eve")}
WRITTEN = ("stderr.log", "audit.log", "store.sqlite", "store.sqlite-wal")
POLICY = """\
apiVersion: apply.kagent.dev/v1alpha1
kind: AccessPolicy
spec:
  rules:
  - subjects: {subjects}
    namespaces: ["*"]
    verbs: ["*"]
"""


@dataclass(frozen=True)
class Files:
    """Writes the token list, the policy and the clients' token files."""

    directory: Path

    def token_list(self, *subjects: str) -> Path:
        entries = "".join(f"  - subject: {name}\n    token: {TOKENS[name]}\n" for name in subjects)
        return self.write(
            "tokens", f"apiVersion: apply.kagent.dev/v1alpha1\nkind: TokenList\nspec:\n  tokens:\n{entries}"
        )

    def policy(self, *subjects: str) -> Path:
        return self.write("policy", POLICY.format(subjects=list(subjects)))

    def write(self, name: str, text: str) -> Path:
        partial = self.directory / f"{name}.new"
        partial.write_text(text)
        partial.chmod(0o600)
        return partial.replace(self.directory / name)

    def token(self, name: str) -> str:
        return str(self.write(f"token-{name}", TOKENS[name]))


def call_as(server: ServerProcess, files: Files, name: str, *args: str) -> Run:
    """Run a command as the named caller."""
    return server.call(*args, "-o", "json", "--token-file", files.token(name))


def reply(server: ServerProcess, files: Files, name: str, *args: str) -> Any:
    done = call_as(server, files, name, *args)
    assert done.status == 0, done.err
    return json.loads(done.out)


def error_of(done: Run) -> str:
    assert done.status == 1, done.out
    return done.err


def read_all(directory: Path, *expected: str) -> bytes:
    """Concatenate all files in a directory, which must include the `expected` names."""
    found = [path for path in directory.rglob("*") if path.is_file()]
    assert {*expected} <= {path.name for path in found}
    return b"".join(path.read_bytes() for path in found)


def process_list(server: ServerProcess) -> bytes:
    """Return the process's command line and environment."""
    place = Path("/proc") / str(server.process.pid)
    return (place / "cmdline").read_bytes() + (place / "environ").read_bytes()


def spans_of(collector: Collector) -> bytes:
    """Return all data that the collector received."""
    return b"".join(span.SerializeToString() for span in collector.spans) + repr(collector.resources).encode()


def test_callers_are_isolated_and_tokens_never_leak(tmp_path: Path) -> None:
    files, repository, probes = Files(tmp_path), commit(tmp_path / "repository", EXAMPLE), free_address()
    run = tmp_path / "run"
    args = (
        "--repo",
        str(repository),
        "--echo",
        "--log-level",
        "debug",
        "--audit",
        str(run / "audit.log"),
        "--tokens",
        str(files.token_list("ann", "bob")),
        "--policy",
        str(files.policy("ann", "bob")),
        "--metrics-listen",
        probes,
    )
    with collecting() as collector:
        env = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{collector.port}"}
        with running(run, *args, env={**env, "OTEL_BSP_SCHEDULE_DELAY": "100"}) as server:
            made = reply(server, files, "ann", "create", *AGENT)["agentInstance"]["id"]
            named = ("-n", "agent-team", made)
            errors, forged = _denied(server, files, named), "a-token-that-nobody-issued-0123456789"
            presented = server.call("get", *named, "--token-file", str(files.write("token-forged", forged)))
            errors += error_of(presented)
            assert "UNAUTHENTICATED" in presented.err
            assert reply(server, files, "ann", "get", *named)["agentInstance"]["creator"] == "ann"
            wait_until(lambda: any("Delete" in span.name for span in collector.spans))
            seen = process_list(server) + get_probe(probes, "/metrics")[1].encode()
            seen += get_probe(probes, "/readyz")[1].encode() + read_all(run, *WRITTEN) + errors.encode()
            assert server.end(signal.SIGTERM) == 0
        seen += spans_of(collector) + read_all(run, *WRITTEN[:3])
    assert b"CreateAgentInstance" in seen, "the searched data must cover the requests"
    for secret in (*TOKENS.values(), forged):
        assert secret.encode() not in seen
    audit = [json.loads(line) for line in (run / "audit.log").read_text().splitlines()]
    assert {(line["subject"], line["status"]) for line in audit if "status" in line} >= {
        ("ann", "OK"),
        ("bob", "NOT_FOUND"),
        ("", "UNAUTHENTICATED"),
    }


def _denied(server: ServerProcess, files: Files, named: tuple[str, ...]) -> str:
    """Check that another caller cannot find the instance, and return the error output."""
    found = [
        error_of(call_as(server, files, "bob", *command))
        for command in (
            ("get", *named),
            ("suspend", *named),
            ("resume", *named),
            ("delete", *named),
        )
    ]
    assert all("NOT_FOUND" in text for text in found), found
    assert "agentInstances" not in reply(server, files, "bob", "list", "-n", "agent-team")
    return "".join(found)


def test_sighup_reloads_valid_files_and_ignores_broken_ones(tmp_path: Path) -> None:
    files, repository = Files(tmp_path), commit(tmp_path / "repository", EXAMPLE)
    args = (
        "--repo",
        str(repository),
        "--echo",
        "--poll",
        "3600",
        "--policy",
        str(files.policy("ann", "bob")),
    )
    with running(tmp_path / "run", *args, "--tokens", str(files.token_list("ann"))) as server:
        listing = ("list", "-n", "agent-team")
        assert call_as(server, files, "ann", *listing).status == 0
        assert "UNAUTHENTICATED" in error_of(call_as(server, files, "bob", *listing))
        files.token_list("ann", "bob")
        _hang_up(server, 1)
        wait_until(lambda: call_as(server, files, "bob", *listing).status, lambda seen: seen == 0)
        files.write("tokens", "spec: [")
        files.policy("bob")
        _hang_up(server, 2)
        server.until("tokens:[0-9]+: ")
        wait_until(
            lambda: call_as(server, files, "ann", *listing).err, lambda seen: "PERMISSION_DENIED" in seen
        )
        assert call_as(server, files, "bob", *listing).status == 0, "the previous tokens still apply"
        files.write("policy", "x")
        (repository / "rendered" / "kustomization.yaml").unlink()
        commit(repository)
        _hang_up(server, 3)
        server.until("policy:[0-9]+: ")
        assert call_as(server, files, "bob", *listing).status == 0, "the previous policy still applies"
        server.until("loaded commit", times=2)
        (repository / ".git").rename(repository / "away")
        _hang_up(server, 4)
        server.until("cannot read the Git ref")
        assert call_as(server, files, "bob", *listing).status == 0
        assert server.end(signal.SIGTERM) == 0
    assert not any(secret in server.log_text for secret in TOKENS.values())


def _hang_up(server: ServerProcess, times: int) -> None:
    server.process.send_signal(signal.SIGHUP)
    server.until("SIGHUP: reloading", times=times)
