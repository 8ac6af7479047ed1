"""Hold the conversations of "Try it with Substrate" in gVisor, with its agents, model and commands."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from kagent_local.conformance.model import scripted_model
from scripts.demo_model import answer_with_key
from tests.apply.revisions.harness import NAMESPACE, Upstream
from tests.running import tree
from tests.sandboxes.cluster import MODEL_KEY, Cluster, run_cluster
from tests.sandboxes.network import Outside
from tests.support import REPOSITORY
from tests.trial import FORK, PROJECT, TALK, read_service_urls

pytestmark = pytest.mark.server


def _write_programs(directory: Path, cluster: Cluster) -> None:
    """Make `kubectl exec` run its command on this machine, where `kagent-apply` calls the test's server."""
    client = Path(sys.executable).with_name("kagent-apply")
    scripts = {
        "kubectl": 'while [ "$1" != -- ]; do shift; done; shift; exec "$@"',
        "kagent-apply": f'exec "{client}" "$@" {shlex.join(cluster.options)}',
    }
    for name, script in scripts.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)


def _run_job_step(title: str, programs: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "scripts.trial_commands", title]
    environment = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}"}
    return subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True)


def test_job_passes_only_with_the_right_key(tmp_path: Path) -> None:
    Upstream.make(tmp_path / "repo").commit(tree(PROJECT))
    _, url = read_service_urls()
    assert url.hostname
    assert url.port
    outside = Outside(secrets={"demo-model/token": MODEL_KEY})
    with scripted_model(partial(answer_with_key, MODEL_KEY)) as model:
        outside.services[url.hostname, url.port] = model.server_port
        with run_cluster(tmp_path, outside, namespace=NAMESPACE) as cluster:
            _write_programs(tmp_path, cluster)
            for title in (TALK, FORK):
                done = _run_job_step(title, tmp_path)
                assert done.returncode == 0, done.stdout + done.stderr

            (instance,) = cluster.client.list_instances(NAMESPACE).agent_instances
            cluster.client.delete(NAMESPACE, instance.id)
            outside.secrets["demo-model/token"] = "wrong"
            done = _run_job_step(TALK, tmp_path)
            assert done.returncode == 1
            assert "the key is missing or wrong" in done.stderr
