"""What the review says about a replaced or removed agent is what a real server then does."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_apply import Chat, Client, RequestError, Settings, serve
from kagent_apply.errors import ConfigError
from tests.apply.server.a2a_calls import Caller, RejectedError, message
from tests.apply.server.pool import send
from tests.git_repositories import commit_all, git
from tests.polling import wait_until
from tests.render.repository import Repository
from tests.review.locks.projects import Objects, Scenario, patch, write_objects

pytestmark = pytest.mark.process

SEED, CLERK = Scenario("seed", {}).base, "AgentTemplate/clerk"
BASE = patch(SEED, {f"{CLERK} tools": None, "Harness/other": SEED["Harness/runtime"]})
EDITS: dict[str, tuple[Objects, str]] = {
    "edited": ({f"{CLERK} systemPrompt": "Help."}, "1 agent changes"),
    "renamed": ({CLERK: None, "AgentTemplate/cashier": BASE[CLERK]}, "1 agent replaced"),
    "moved": ({f"{CLERK} harnesses include": [{"name": "other"}]}, "1 agent replaced"),
    "harness renamed": (
        {
            "Harness/runtime": None,
            f"{CLERK} harnesses include": [{"name": "other"}],
            "AgentTemplate/reader harnesses include": [{"name": "other"}],
        },
        "2 agents replaced",
    ),
    "removed": ({CLERK: None}, "1 agent removed"),
    "copied": (
        {f"{CLERK} harnesses include": [{"name": "runtime"}, {"name": "other"}]},
        "1 agent on a second Harness",
    ),
}


def commit(repository: Repository, objects: Objects) -> set[str]:
    """Replace the project's objects, and return the revisions of its agents."""
    for path in repository.path.glob("*.yaml"):
        path.unlink()
    write_objects(repository.path, objects)
    repository.render()
    commit_all(repository.path)
    return {agent["revision"] for agent in repository.run("show").json["agents"]}


@pytest.mark.parametrize(("edit", "verdict"), EDITS.values(), ids=EDITS)
def test_review_predicts_which_calls_fail(tmp_path: Path, edit: Objects, verdict: str) -> None:
    git(tmp_path, "init", "--quiet", "repo")
    repository = Repository(tmp_path / "repo")
    before = commit(repository, BASE)
    settings = Settings(repo=str(repository.path), state=tmp_path / "state", listen="127.0.0.1:0", echo=True)
    with serve(settings) as server, Client(server.address) as client:
        wait_until(
            lambda: {pair.serving for pair in client.list_revisions().pairs}, lambda seen: seen == before
        )
        caller = Caller(server, "GRPC", "shop/clerk")
        conversation = send(caller, "before")
        instance_id = client.start("shop/clerk", request_id="first").instance_id
        after = commit(repository, patch(BASE, edit))
        server.reload()
        wait_until(
            lambda: {pair.serving for pair in client.list_revisions().pairs}, lambda seen: seen == after
        )

        review = repository.run("diff", "HEAD~", "HEAD").json
        assert verdict in review["verdict"]
        assert not review["risky"]
        breaks_name = fails(lambda: client.start("shop/clerk", request_id="first"))
        assert ("can break callers" in review["verdict"]) == breaks_name
        assert "".join(Chat(client, "shop", instance_id).stream("again")) == "again"
        said = " ".join(effect["message"] for effect in review["effects"])
        assert send(caller, "after", conversation) == conversation
        assert ("CreateAgentInstance" in said) == fails(
            lambda: client.create("shop", harness="runtime", template="clerk")
        )
        assert ("A2A" in said) == fails(lambda: caller.call("SendMessage", message=message("new")))
        assert ("no longer be updated" in said) == fails(lambda: client.update("shop", conversation))


def fails(call: Callable[[], object]) -> bool:
    try:
        call()
    except (ConfigError, RequestError, RejectedError):
        return True
    return False
