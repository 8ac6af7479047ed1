"""Test attachments from the client to the model, on PostgreSQL."""

from __future__ import annotations

import base64
import shutil
from pathlib import Path

import pytest
import requests

from kagent_apply import Settings, serve
from kagent_local.conformance.model import scripted_model
from kagent_runtime.protocol import NOTICES_KEY
from tests.apply.agents.harness import agent, commit_agents, open_chat
from tests.apply.cli.calling import call
from tests.apply.revisions.harness import NAMESPACE, Upstream
from tests.images import PDF, ZIP, has_file, png
from tests.polling import wait_until
from tests.ports import free_port
from tests.postgresql import PostgreSQL
from tests.running import tree

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("forked_supervisors")]


def test_image_survives_suspend_fork_update_and_a_lost_actor(
    tmp_path: Path, postgresql_server: PostgreSQL
) -> None:
    image, http = png(1000), f"127.0.0.1:{free_port()}"
    for name, data in {
        "panel.png": image,
        "dump.zip": ZIP,
        "huge.png": image * 2,
        "pod.log": b"killed: quince",
    }.items():
        (tmp_path / name).write_bytes(data)
    with scripted_model(lambda _: "Noted.") as model:
        commit_agents(tmp_path, model.url, agent("desk"))
        commit_agents(tmp_path / "new", model.url, agent("desk", skill=True))
        settings = Settings(
            repo=str(tmp_path / "repo"),
            state=tmp_path / "state",
            store=postgresql_server.fresh_database(),
            secrets=tmp_path / "secrets.yaml",
            listen="127.0.0.1:0",
            http_listen=http,
        )
        with serve(settings) as server, open_chat(server.address, "desk") as chat:
            client, instance = chat.client, (NAMESPACE, chat.id)
            options = "-n", NAMESPACE, "--server", server.address

            def sees_image(instance_id: str = chat.id) -> bool:
                model.requests.clear()
                client.send(NAMESPACE, instance_id, "Again.")
                return has_file(model.requests[-1].body, image)

            task = client.send(*instance, "Look.", files=[tmp_path / "panel.png", tmp_path / "dump.zip"])
            assert "dump.zip" in str(task.metadata[NOTICES_KEY])
            for shown in task, client.list_tasks(*instance), client.get_turn(*instance, task.id):
                assert "panel.png" in str(shown)
                assert len(str(shown)) < 10_000

            files = f"--file={tmp_path}/pod.log", f"--file={tmp_path}/huge.png"
            assert "huge.png" in call("send", chat.id, "Why?", *files, *options).err
            assert "killed: quince" in model.requests[-1].prompt
            assert "quince" not in str(client.list_tasks(*instance))

            url, parts = f"http://{http}/agents/{NAMESPACE}/desk", [{"raw": base64.b64encode(PDF).decode()}]
            card = requests.get(f"{url}/.well-known/agent-card.json", timeout=120).json()
            assert {"application/json", "application/pdf", "image/png"} <= set(card["defaultInputModes"])
            body = {"message": {"messageId": "1", "role": "ROLE_USER", "parts": parts}}
            requests.post(f"{url}/message:send", json=body, timeout=120).raise_for_status()
            assert has_file(model.requests[-1].body, PDF)

            client.suspend(*instance)
            client.resume(*instance)
            assert sees_image()
            assert sees_image(client.fork(NAMESPACE, client.create_checkpoint(*instance).id).id)

            Upstream(tmp_path / "repo").commit(tree(tmp_path / "new/source"))
            server.reload()
            wait_until(
                lambda: call("update", "--dry-run", chat.id, *options).out, lambda seen: "would move" in seen
            )
            client.update(*instance)
            assert sees_image()

            client.suspend(*instance)
            [actor] = (tmp_path / "state").glob(f"**/actors/*{chat.id}*")
            shutil.rmtree(actor)
            client.resume(*instance)
            assert sees_image()
