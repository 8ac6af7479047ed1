"""Follow docs/guides/clients.md: generate the code, and run the example behind nginx."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.apply.clients.service import EXAMPLE, NEEDS_APPROVAL, Service, behind_nginx, port_of
from tests.apply.server.a2a_agent import TOKENS
from tests.docs.markdown import code_blocks, read_page, sections
from tests.links import Link
from tests.polling import wait_until
from tests.support import BUILD_ENVIRONMENT, REPOSITORY, find_go, find_program

PAGE = read_page("docs/guides/clients.md")
SOURCE = (EXAMPLE / "main.go").read_text()


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Run the page's commands in a copy of the repository, and return the example's directory."""
    find_go()
    find_program("npm")
    root = tmp_path_factory.mktemp("clone")
    shutil.copy(REPOSITORY / "buf.yaml", root)
    shutil.copytree(REPOSITORY / "proto", root / "proto")
    shutil.copytree(EXAMPLE, root / "examples/client", ignore=shutil.ignore_patterns("gen", "node_modules"))
    # With the flags of tests/oracles/build.sh, Go reuses the packages that it has already compiled.
    flags = {"CGO_ENABLED": "0", "GOFLAGS": "'-gcflags=all=-l -dwarf=false'"}
    (commands,) = code_blocks(sections(PAGE, 2)["Build the Go example"], "sh")
    subprocess.run(["sh", "-ec", commands.text], cwd=root, env={**BUILD_ENVIRONMENT, **flags}, check=True)
    subprocess.run(
        ["go", "build", "./..."], cwd=root / "examples/client", env={**BUILD_ENVIRONMENT, **flags}, check=True
    )
    return root / "examples/client"


@pytest.mark.oracle
def test_module_lints_and_its_typescript_compiles(built: Path) -> None:
    subprocess.run(["npx", "buf", "lint", "../.."], cwd=built, check=True)
    generated = list(built.glob("gen/ts/**/*.ts"))
    assert len(generated) == len(list(REPOSITORY.glob("proto/kagent*/**/*.proto")))
    options = "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext"
    subprocess.run(["npx", "tsc", *options, *generated], cwd=built, check=True)


@pytest.mark.oracle
def test_example_approves_and_reconnects(built: Path, service: Service, tmp_path: Path) -> None:
    environment = os.environ | {"TOKEN": TOKENS["ann"]}
    with (
        Link(port_of(service.server.address)) as upstream,
        behind_nginx(tmp_path, f"127.0.0.1:{upstream.port}", service.server.http_url) as proxy,
        ThreadPoolExecutor(1) as thread,
    ):

        def run(typed: str) -> subprocess.CompletedProcess[str]:
            command = [str(built / "agent-client"), "-server", proxy.address, NEEDS_APPROVAL]
            return subprocess.run(
                command, input=typed, env=environment, text=True, capture_output=True, timeout=120
            )

        denied = run("n\n")
        assert denied.stdout.endswith("Denied.\n"), denied.stderr
        assert denied.stderr.count("Notice: nothing was deleted") == 1

        running = thread.submit(run, "y\n")
        wait_until(lambda: service.script.tool_calls)
        upstream.cut()
        service.script.release.set()
        approved = running.result()

    assert "reconnecting after event" in approved.stderr
    assert (approved.returncode, service.script.tool_calls) == (0, 1)
    assert (
        approved.stdout.replace("[y/n] ", "[y/n] y\n") == code_blocks(PAGE, "text")[0].text.partition("\n")[2]
    )


def test_example_retries_the_listed_reasons() -> None:
    cells = re.findall(r"\| \d+ \| (.*)", sections(PAGE, 2)["What to retry"])
    listed = set(re.findall("`([A-Z_]+)`", " ".join(cells)))
    (declared,) = re.findall(r"temporaryReasons = .*?}", SOURCE, re.DOTALL)
    assert set(re.findall('"([A-Z_]+)"', declared)) == listed
    unavailable = re.findall(r"\| `UNAVAILABLE` \| (.*?) \|", read_page("docs/reference/instance-api.md"))
    assert set(re.findall("[A-Z_]+", " ".join(unavailable))) < listed
