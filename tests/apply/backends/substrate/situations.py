"""Put the fake Substrate into each situation of `recorded_answers.tsv`, and note what it answers."""

from __future__ import annotations

import contextvars
from collections.abc import Mapping
from typing import Any

from google.protobuf.json_format import MessageToDict, ParseDict

from kagent_apply.backends.channels import StatusError
from kagent_apply.backends.substrate.calls import build_call
from kagent_render.revision.messages import ateapi_v1_pb2 as api
from tests.apply.backends.substrate.fake_control import FakeClock, FakeTransport
from tests.apply.backends.substrate.fake_v1 import Sandboxes, V1Control
from tests.apply.backends.substrate.harness import DOCUMENT

ATESPACE = "team"
_SYNCHRONOUS = {"mode": "DURABILITY_MODE_SYNCHRONOUS"}
_WRONG_UID = {"uid": "another"}
_WRONG_VERSION = {"uid": "another", "version": 1}


class Probe:
    """Calls a fake. `answers` has the last three columns of the table, by situation and method."""

    def __init__(self) -> None:
        self.control = V1Control()
        self.control.preview_gates.clear()
        self.control.editor_atespaces.add(ATESPACE)
        self.answers: dict[tuple[str, str], list[str]] = {}
        self._transport = FakeTransport(self.control, FakeClock())

    def ask(
        self, situation: str, method: str, role: str = "editor", timeout: float = 60, **fields: Any
    ) -> dict[str, Any]:
        """Send a request, and return the response, which is empty after an error."""
        call = build_call(situation, ParseDict(fields, getattr(api, f"{method}Request")()))
        self.control.role = role
        try:
            reply = MessageToDict(self._transport.call(method, call.request, call.reply, timeout))
        except StatusError as error:
            self.answers[situation, method] = [error.code]
            return {}
        status = reply.get("actor", reply).get("status", {})
        snapshots = []
        for snapshot in status.get("snapshots", ()):
            parts = snapshot["owner"], snapshot["durableSnapshot"]["state"]
            snapshots.append(":".join(map(_shorten_enum, parts)))
        answer = ["OK", _shorten_enum(status.get("state", "")), " ".join(snapshots)]
        self.answers[situation, method] = list(filter(None, answer))
        return reply

    def arrange(self, method: str, **fields: Any) -> dict[str, Any]:
        """Make a call that only prepares a situation."""
        reply = self.ask("", method, "owner", **fields)
        assert reply, (method, self.answers["", method])
        return reply


def run_situations() -> Probe:
    """Go through all situations. Each group continues with the resources that the earlier ones left."""
    probe = Probe()
    for group in (
        _roles,
        _templates,
        _missing_actor,
        _policies,
        _tags,
        _updates,
        _overlaps,
        _lists,
        _deletions,
    ):
        group(probe)
    return probe


def _shorten_enum(name: str) -> str:
    return name.rpartition("_")[2]


def _ref(name: str, atespace: str = ATESPACE) -> dict[str, Any]:
    return {"atespace": atespace, "name": name}


def _template(name: str, atespace: str = ATESPACE, **container: Any) -> dict[str, Any]:
    containers = [DOCUMENT["containers"][0] | container]
    return {**DOCUMENT, "metadata": _ref(name, atespace), "containers": containers, "snapshotConfig": {}}


def _actor(name: str, template: str = "first", **fields: Any) -> dict[str, Any]:
    return {"metadata": _ref(name), "actorTemplate": _ref(template), **fields}


def _tag(name: str) -> dict[str, Any]:
    return {"metadata": _ref(name), "scope": "TAG_SCOPE_ATESPACE", "sourceActor": _ACTOR}


def _policy(metadata: Mapping[str, Any]) -> dict[str, Any]:
    return {"metadata": {**_ref("default"), **metadata}, "rules": [{"http": {"hostnames": ["a.example"]}}]}


_ACTOR = _ref("a")


def _roles(probe: Probe) -> None:
    existing = {"metadata": {"name": ATESPACE}}
    probe.arrange("CreateAtespace", atespace=existing)
    for role in ("editor", "nobody", "anonymous", "owner"):
        probe.ask(f"missing atespace, as {role}", "GetAtespace", role, atespace={"name": "absent"})
        probe.ask(f"existing atespace, as {role}", "GetAtespace", role, atespace={"name": ATESPACE})
        probe.ask(f"existing atespace, as {role}", "CreateAtespace", role, atespace=existing)
        situation = f"missing template in a missing atespace, as {role}"
        probe.ask(situation, "GetActorTemplate", role, actorTemplate=_ref("first", "absent"))
    probe.ask("new atespace, as owner", "CreateAtespace", "owner", atespace={"metadata": {"name": "new"}})
    homeless = _template("first", "absent")
    probe.ask("missing atespace, as owner", "CreateActorTemplate", "owner", actorTemplate=homeless)


def _templates(probe: Probe) -> None:
    for method in ("GetActorTemplate", "DeleteActorTemplate"):
        probe.ask("missing template", method, actorTemplate=_ref("first"))
    probe.ask("missing template", "CreateActor", actor=_actor("a"))
    located = _template("bad") | {"snapshotConfig": {"storageLocation": "s3://snapshots/other/"}}
    for situation, template in {
        "snapshot location without the preview gate": located,
        "image without a digest": _template("bad", image="registry.example/x:y"),
        "variable of 40,000 characters": _template("bad", env=[{"name": "X", "value": "x" * 40_000}]),
        "rendered template": _template("first"),
        "template exists": _template("first"),
        "same template under another name": _template("second"),
    }.items():
        probe.ask(situation, "CreateActorTemplate", actorTemplate=template)

    probe.control.golden = False
    probe.ask("template is booting", "GetActorTemplate", actorTemplate=_ref("first"))
    probe.ask("template is booting", "CreateActor", actor=_actor("early"))
    probe.ask("selector that matches no pool", "CreateActorTemplate", actorTemplate=_template("waiting"))
    probe.ask(
        "selector that matches no pool, minutes later", "GetActorTemplate", actorTemplate=_ref("waiting")
    )
    probe.ask("template that waits for a worker", "DeleteActorTemplate", actorTemplate=_ref("waiting"))
    probe.control.golden = True
    probe.ask("template has booted", "GetActorTemplate", actorTemplate=_ref("first"))

    for creation, deletion in {
        "image that the registry lacks": "template whose image is missing",
        "command that exits at once": "template whose boot failed",
    }.items():
        probe.control.failing_goldens = 1
        probe.ask(creation, "CreateActorTemplate", actorTemplate=_template("broken"))
        probe.ask(creation, "GetActorTemplate", actorTemplate=_ref("broken"))
        probe.ask(deletion, "DeleteActorTemplate", actorTemplate=_ref("broken"))


def _missing_actor(probe: Probe) -> None:
    for method in ("GetActor", "ResumeActor", "SuspendActor", "RevertActor", "DeleteActor"):
        probe.ask("missing actor", method, actor=_ACTOR)
    probe.ask("missing actor", "GetActorEgressPolicy", actor=_ACTOR, name="default")
    probe.ask("missing actor", "CreateActorEgressPolicy", actor=_ACTOR, egressPolicy=_policy({}))
    probe.ask("missing actor", "UpdateActorEgressPolicy", actor=_ACTOR, egressPolicy=_policy(_WRONG_VERSION))
    probe.ask("missing actor", "CreateTag", tag=_tag("saved"))
    probe.ask("missing actor", "UpdateActor", actor=_actor("a", metadata=_ACTOR | _WRONG_VERSION))
    probe.ask("new actor", "CreateActor", actor=_actor("a"))
    probe.ask("actor exists", "CreateActor", actor=_actor("a"))
    probe.ask("as nobody", "GetActor", "nobody", actor=_ACTOR)


def _policies(probe: Probe) -> None:
    def update(situation: str, policy: Mapping[str, Any]) -> None:
        probe.ask(situation, "UpdateActorEgressPolicy", actor=_ACTOR, egressPolicy=policy)

    probe.ask("actor has no policy", "GetActorEgressPolicy", actor=_ACTOR, name="default")
    update("actor has no policy", _policy(_WRONG_VERSION))
    first = probe.ask("ports omitted", "CreateActorEgressPolicy", actor=_ACTOR, egressPolicy=_policy({}))
    assert first["rules"][0]["http"]["ports"] == {"numbers": [80]}
    probe.ask("policy exists", "CreateActorEgressPolicy", actor=_ACTOR, egressPolicy=_policy({}))
    probe.ask("policy exists", "GetActorEgressPolicy", actor=_ACTOR, name="default")
    update("current version", first)
    update("stale version", first)
    on_port = {"hostnames": ["a.example"], "ports": {"numbers": [8080]}}
    for situation, rules in {
        "no rules": [],
        "an IP address": [{"http": {"hostnames": ["10.1.2.3"]}}],
        "one host in two rules": [{"https": on_port}, {"https": on_port}],
        "uppercase host": [{"https": {"hostnames": ["A.example"]}}],
        "one host and port as http and https": [{"http": on_port}, {"https": on_port}],
    }.items():
        update(
            situation, probe.arrange("GetActorEgressPolicy", actor=_ACTOR, name="default") | {"rules": rules}
        )


def _tags(probe: Probe) -> None:
    probe.ask("actor has never run", "SuspendActor", actor=_ACTOR, options=_SYNCHRONOUS)
    probe.ask("actor has never run", "RevertActor", actor=_ACTOR)
    probe.ask("actor has never run", "CreateTag", tag=_tag("unused"))
    probe.ask("tag exists", "DeleteTag", tag=_ref("unused"))
    probe.ask("actor is suspended", "ResumeActor", actor=_ACTOR)
    probe.ask("actor is running", "ResumeActor", actor=_ACTOR)
    probe.ask("actor is running", "CreateTag", tag=_tag("saved"))
    probe.ask("after a refused CreateTag", "GetTag", tag=_ref("saved"))
    running = probe.arrange("GetActor", actor=_ACTOR)
    probe.ask("actor is running", "UpdateActor", actor=running | {"actorTemplate": _ref("second")})
    probe.ask("actor is running, synchronous", "SuspendActor", actor=_ACTOR, options=_SYNCHRONOUS)
    probe.ask("actor is suspended", "SuspendActor", actor=_ACTOR, options=_SYNCHRONOUS)
    probe.ask("actor is suspended, with a local snapshot", "RevertActor", actor=_ACTOR)
    probe.ask("actor is suspended", "CreateTag", tag=_tag("saved"))
    probe.ask("tag exists", "CreateTag", tag=_tag("saved"))
    probe.ask("tag exists", "GetTag", tag=_ref("saved"))
    probe.ask("from a tag", "CreateActor", actor=_actor("fork", sourceTag=_ref("saved")))
    probe.ask(
        "from a tag of another template", "CreateActor", actor=_actor("b", "second", sourceTag=_ref("saved"))
    )
    probe.ask("from a missing tag", "CreateActor", actor=_actor("b", sourceTag=_ref("absent")))
    probe.ask("wrong UID", "DeleteTag", tag=_ref("saved"), options=_WRONG_UID)
    probe.ask("a fork that has never run borrows the tag", "DeleteTag", tag=_ref("saved"))
    orphan = "fork that has never run, after DeleteTag of its source"
    probe.ask(orphan, "ResumeActor", actor=_ref("fork"))
    probe.ask(f"{orphan} and ResumeActor", "GetActor", actor=_ref("fork"))
    for method in ("DeleteTag", "GetTag"):
        probe.ask("missing tag", method, tag=_ref("saved"))


def _updates(probe: Probe) -> None:
    old = probe.arrange("GetActor", actor=_ACTOR)
    probe.ask("no version", "UpdateActor", actor=_actor("a", "second"))
    probe.ask("missing template", "UpdateActor", actor=old | {"actorTemplate": _ref("absent")})
    probe.ask(
        "actor is suspended, other template", "UpdateActor", actor=old | {"actorTemplate": _ref("second")}
    )
    probe.ask("stale version", "UpdateActor", actor=old)
    probe.ask("after UpdateActor, before the actor has run", "CreateTag", tag=_tag("updated"))
    probe.ask("after UpdateActor", "ResumeActor", actor=_ACTOR)
    probe.ask("actor is running, asynchronous", "SuspendActor", actor=_ACTOR)
    probe.ask("upload is pending, synchronous", "SuspendActor", actor=_ACTOR, options=_SYNCHRONOUS)
    probe.ask("upload is pending", "CreateTag", tag=_tag("uploaded"))
    probe.ask("after CreateTag with a pending upload", "GetActor", actor=_ACTOR)
    probe.arrange("ResumeActor", actor=_ACTOR)
    probe.ask("actor is running", "RevertActor", actor=_ACTOR)


class _Interrupter(Sandboxes):
    """Makes other calls while the fake is starting or saving a sandbox."""

    def __init__(self, probe: Probe) -> None:
        self._probe = probe

    def start(self, _actor: str, _template: api.ActorTemplate, /) -> None:
        self._interrupt("ResumeActor")

    def save(self, _actor: str, /) -> bool:
        self._interrupt("SuspendActor")
        return True

    def _interrupt(self, first: str) -> None:
        for method in ("ResumeActor", "SuspendActor", "DeleteActor"):
            contextvars.copy_context().run(
                self._probe.ask, f"another {first} is at work", method, actor=_ACTOR
            )


def _overlaps(probe: Probe) -> None:
    probe.control.restore_seconds = probe.control.suspend_seconds = 1
    probe.control.sandboxes = _Interrupter(probe)
    probe.arrange("ResumeActor", actor=_ACTOR)
    probe.arrange("SuspendActor", actor=_ACTOR, options=_SYNCHRONOUS)
    probe.control.sandboxes = Sandboxes()

    probe.ask("deadline of 0.3 s", "ResumeActor", timeout=0.3, actor=_ACTOR)
    for method in ("GetActor", "SuspendActor", "ResumeActor"):
        probe.ask("8 s after ResumeActor timed out", method, actor=_ACTOR)
    probe.ask("deadline of 0.3 s", "SuspendActor", timeout=0.3, actor=_ACTOR, options=_SYNCHRONOUS)
    for method in ("GetActor", "ResumeActor"):
        probe.ask("8 s after SuspendActor timed out", method, actor=_ACTOR)
    probe.ask("8 s after SuspendActor timed out", "SuspendActor", actor=_ACTOR, options=_SYNCHRONOUS)
    probe.ask("after SuspendActor timed out and was repeated", "GetActor", actor=_ACTOR)


def _lists(probe: Probe) -> None:
    for method in ("ListActors", "ListTags"):
        page = probe.ask("first page of one", method, atespace=ATESPACE, options={"pageSize": 1})
        for situation, token in {
            "second page of one": page["nextPageToken"],
            "invalid page token": "x",
        }.items():
            probe.ask(situation, method, atespace=ATESPACE, options={"pageSize": 1, "pageToken": token})
        probe.ask("missing atespace, as owner", method, "owner", atespace="absent")


class _Exited(Sandboxes):
    def save(self, _actor: str, /) -> bool:
        return False


def _deletions(probe: Probe) -> None:
    probe.arrange("CreateActor", actor=_actor("new"))
    probe.arrange("CreateActor", actor=_actor("used"))
    probe.arrange("ResumeActor", actor=_ref("used"))
    probe.arrange("SuspendActor", actor=_ref("used"), options=_SYNCHRONOUS)
    probe.ask("wrong UID", "DeleteActorTemplate", actorTemplate=_ref("first"), options=_WRONG_UID)
    probe.ask("an actor that has never run uses it", "DeleteActorTemplate", actorTemplate=_ref("first"))
    probe.ask("after DeleteActorTemplate with a user", "GetActorTemplate", actorTemplate=_ref("first"))
    probe.ask("actor has never run, after DeleteActorTemplate", "ResumeActor", actor=_ref("new"))
    probe.ask("actor has never run, after DeleteActorTemplate and ResumeActor", "GetActor", actor=_ref("new"))
    probe.ask("actor has a snapshot of its own, after DeleteActorTemplate", "ResumeActor", actor=_ref("used"))
    probe.ask("actor is suspended", "DeleteActor", actor=_ref("new"))

    probe.control.workers = 0
    probe.ask("pool is full", "ResumeActor", actor=_ACTOR)
    probe.control.workers = 2
    probe.arrange("ResumeActor", actor=_ACTOR)
    probe.ask("wrong UID", "DeleteActor", actor=_ACTOR, options=_WRONG_UID)
    probe.ask("actor is running", "DeleteActor", actor=_ACTOR)

    probe.arrange("CreateActor", actor=_actor("killed", "second"))
    probe.arrange("ResumeActor", actor=_ref("killed"))
    probe.control.sandboxes = _Exited()
    probe.ask("the container's process was killed", "SuspendActor", actor=_ref("killed"))
    probe.ask("unused template", "DeleteActorTemplate", actorTemplate=_ref("second"))
