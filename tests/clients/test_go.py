"""Generate and compile a Go client with the commands in docs/reference/instance-api.md."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.markdown import code_blocks, read_page, sections
from tests.support import BUILD_ENVIRONMENT, REPOSITORY, find_program

PLUGINS = ("protobuf/cmd/protoc-gen-go@v1.36.6", "grpc/cmd/protoc-gen-go-grpc@v1.5.1")


@pytest.mark.oracle
@pytest.mark.skipif("KAGENT_TEST_CLIENTS" not in os.environ, reason="run `make test-clients`")
def test_generated_client_compiles(tmp_path: Path) -> None:
    shutil.copytree(REPOSITORY / "proto", tmp_path / "proto")
    environment = BUILD_ENVIRONMENT | {"GOBIN": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    for plugin in PLUGINS:
        subprocess.run(
            [find_program("go"), "install", f"google.golang.org/{plugin}"], env=environment, check=True
        )
    (block,) = code_blocks(sections(read_page("docs/reference/instance-api.md"), 2)["Generate a Go client"])
    script = f'protoc() {{ "{sys.executable}" -m grpc_tools.protoc "$@"; }}\n{block.text}'
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=environment, check=True)
    assert (tmp_path / "kagentapply/gitops/v1alpha1/revisions_grpc.pb.go").exists()
