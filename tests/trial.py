"""Facts about "Try it with Substrate" that several tests share."""

from __future__ import annotations

from urllib.parse import SplitResult, urlsplit

import yaml

from tests.support import REPOSITORY

PROJECT = REPOSITORY / "examples/substrate/agents"
TALK, FORK = "Talk to the sandboxed agents", "Fork a conversation"
"""The titles of the sections that hold a conversation."""


def read_service_urls() -> tuple[SplitResult, SplitResult]:
    """Return the URLs at which the example's sandboxes call the server and the model."""
    config = yaml.safe_load((PROJECT / "kagent-render.yaml").read_text())["spec"]
    model = yaml.safe_load((PROJECT / "default-model.yaml").read_text())["spec"]
    return urlsplit(config["subAgents"]["url"]), urlsplit(model["openAI"]["baseUrl"])
