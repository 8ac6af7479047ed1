"""Session-wide servers for each combination of store and Substrate connection."""

from __future__ import annotations

import hashlib
import itertools
import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.e2e import agents
from tests.apply.e2e.actors import ActorStatus, in_directory, in_substrate, substrate
from tests.apply.e2e.client import Client, retrying
from tests.apply.e2e.processes import serving
from tests.apply.revisions.harness import Upstream, edition, revision
from tests.polling import wait_until

CONFIGURATIONS = [
    ("sqlite", "socket"),
    ("postgresql", "socket"),
    ("sqlite", "embedded"),
]
"""The store and the Substrate connection."""

_CALLERS = 100


def token(number: int) -> str:
    """Return the bearer token of a numbered caller."""
    return f"{number:032}-only-for-tests"


def tokens_file(place: Path, callers: int = _CALLERS) -> Path:
    """Write a TokenList for the numbered callers."""
    listed = [
        {"subject": f"caller-{number}", "sha256": hashlib.sha256(token(number).encode()).hexdigest()}
        for number in range(callers)
    ]
    content = {"apiVersion": "apply.kagent.dev/v1alpha1", "kind": "TokenList", "spec": {"tokens": listed}}
    place.touch(0o600)
    place.write_text(json.dumps(content))
    return place


@dataclass
class Deployment:
    """A running server with its repository and direct access to its actors."""

    configuration: tuple[str, str]
    address: str
    upstream: Upstream
    actors: Callable[[], dict[str, ActorStatus]]
    ca_file: Path | None = None
    _callers: Iterator[int] = field(default_factory=itertools.count)

    def caller(self) -> Client:
        """Return a client for a new caller."""
        return Client(self.address, token(next(self._callers)), self.ca_file)

    def serves(self, caller: Client) -> dict[str, str]:
        """Return the serving revision of each agent."""
        (reply,) = retrying(lambda: caller.call("ListRevisions"))
        assert reply.code == "OK", reply
        pairs = reply.message.pairs
        return {pair.agent_template.removeprefix("incident-"): pair.serving for pair in pairs}

    def until_serving(self, files: Mapping[str, bytes], *removed: str) -> None:
        """Wait until the server serves the revisions in `files`, except for the removed agents."""
        wanted = {name: revision(name, files) for name in agents.BOUNDARIES if name not in removed}
        caller = Client(self.address, token(_CALLERS - 1), self.ca_file)
        wait_until(lambda: self.serves(caller), lambda seen: seen == wanted)
        caller.close()


@pytest.fixture(
    scope="package",  # An idle server still polls Git ten times a second.
    params=[
        pytest.param(configuration, marks=[pytest.mark.server] if "postgresql" in configuration else [])
        for configuration in CONFIGURATIONS
    ],
    ids="-".join,
)
def deployment(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Deployment]:
    """Run one server for each configuration."""
    store, backend = configuration = request.param
    place = tmp_path_factory.mktemp("deployment")
    state = place / "state"
    upstream = agents.upstream(place / "repository")
    arguments = ["--repo", str(upstream.directory), "--ref", "main", "--poll", "0.1"]
    arguments += ["--tokens", str(tokens_file(place / "tokens.yaml"))]
    if store == "postgresql":
        arguments += ["--store", request.getfixturevalue("postgresql_server").fresh_database()]
    with ExitStack() as closing:
        read_actors = partial(in_directory, state)
        if backend == "socket":
            control = V1Control()
            read_actors = partial(in_substrate, control)
            arguments += ["--substrate", closing.enter_context(substrate(control)), "--substrate-plaintext"]
        else:
            arguments += ["--echo"]
        process = closing.enter_context(serving(state, *arguments))
        created = Deployment(configuration, process.address, upstream, read_actors)
        created.until_serving(edition(1))
        yield created
        process.end()
