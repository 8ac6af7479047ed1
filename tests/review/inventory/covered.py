"""Manifests and edits for tests of what a review reads."""

from __future__ import annotations

from typing import Any

import yaml

from tests.review.inventory.repository import Repository
from tests.running import Run
from tests.v0_manifests import MODEL, agent, manifest, tool


def client(host: str = "orders.shop") -> dict[str, Any]:
    server = manifest("RemoteMCPServer", "orders", {"description": "Orders", "url": f"http://{host}/mcp"})
    return {"agents/clerk.yaml": agent(tools=[tool()]) + MODEL + server}


def edit(repo: Repository, files: dict[str, Any]) -> Run:
    texts = {path: text if isinstance(text, str) else yaml.safe_dump(text) for path, text in files.items()}
    repo.write(texts)
    repo.commit()
    repo.write({path: text.replace("before", "after") for path, text in texts.items()})
    return repo.run("diff", "--fail-on", "widening")


CLERK = agent(tools=[tool(toolNames=["before"])])
RELEASE_TF = """\
resource "helm_release" "ai" {
  chart = "kagent"
  version = var.release
  values = [file("${path.module}/ai.yaml")]
}
"""

PROMPT = agent(systemMessage="before")
