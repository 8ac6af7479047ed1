"""Follow the guide to uninstalling, with a real API server and PostgreSQL, and a fake Substrate."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest
import yaml

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.serving import serve
from tests.apply.cli.real_server import AGENT, running
from tests.apply.cli.substrates import certificates, is_serving
from tests.apply.controller.cluster import Cluster, objects
from tests.apply.revisions.harness import edition
from tests.docs.markdown import code_blocks, read_page, sections
from tests.polling import wait_until
from tests.postgresql import PostgreSQL
from tests.support import find_program

pytestmark = pytest.mark.server

_STEPS = sections(read_page("docs/guides/uninstalling.md"), 2)
_POLICY = """\
apiVersion: apply.kagent.dev/v1alpha1
kind: AccessPolicy
spec:
  rules: [{subjects: [local], namespaces: ["*"], verbs: ["*", all-creators]}]
"""


def test_nothing_stays_in_substrate(cluster: Cluster, tmp_path: Path, postgresql_server: PostgreSQL) -> None:
    find_program("jq")
    _, remove = code_blocks(_STEPS["1. Remove the rendered objects"])
    (erase,) = code_blocks(_STEPS["2. Erase the conversations"])
    grace, query = code_blocks(_STEPS["3. Let the server clean up Substrate"])
    control, database = V1Control(), postgresql_server.fresh_database()
    credentials, tls = certificates(tmp_path)
    (policy := tmp_path / "policy.yaml").write_text(_POLICY)
    cluster.apply(objects(edition(1), "coordinator"))
    with serve(control, credentials) as (_, port), psycopg.connect(database, autocommit=True) as connection:
        flags = ["--cluster", f"--kubeconfig={cluster.kubeconfig}", "--poll=1", f"--policy={policy}"]
        flags += [f"--store={database}", f"--substrate=dns:///localhost:{port}", *tls]

        def has_rows() -> bool:
            return bool(connection.execute(query.text.encode()).fetchall())

        with running(tmp_path / "before", *flags) as server:
            wait_until(lambda: is_serving(server) and has_rows())
            instance = server.reply("create", *AGENT)["agentInstance"]["id"]
            server.reply("checkpoint", "create", instance)

            assert cluster.server.kubectl(*remove.text.split()[1:]).status == 0
            wait_until(lambda: not server.pairs())
            assert control.actors
            assert control.tags

            path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
            environment = os.environ | {"PATH": path, "KAGENT_APPLY_SERVER": server.address}
            subprocess.run(["sh", "-euc", erase.text], env=environment, check=True)
            assert server.end(signal.SIGTERM) == 0
        assert control.templates

        variables = {entry["name"]: entry["value"] for entry in yaml.safe_load(grace.text)}
        with running(tmp_path / "after", *flags, env=variables):
            wait_until(lambda: not has_rows())
    assert [*control.actors, *control.tags, *control.templates, *control.policies] == []
