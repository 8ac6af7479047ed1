"""Test the local backend's RPCs and error statuses, both in-process and over gRPC."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc
import pytest
import yaml

from kagent_apply.local.driver import open_echo
from kagent_render.target.ateapi_validation import read_template
from kagent_render.target.messages import SERVICE, ateapi_v1_pb2
from tests.apply.control_server import serve_control
from tests.apply.local.calls import IMAGE, TEAM, Client, code_of, ref, template
from tests.support import REPOSITORY

_INVALID_CALLS: list[tuple[str, Callable[[Client], object], str]] = [
    ("an atespace twice", lambda c: c.atespace(TEAM), "ALREADY_EXISTS"),
    ("an atespace without a name", lambda c: c.atespace(""), "INVALID_ARGUMENT"),
    ("an atespace with a dot", lambda c: c.atespace("a.b"), "INVALID_ARGUMENT"),
    ("an atespace with a slash", lambda c: c.atespace("../a"), "INVALID_ARGUMENT"),
    ("an atespace name of 64 characters", lambda c: c.atespace("a" * 64), "INVALID_ARGUMENT"),
    ("a template twice", lambda c: c.template(template()), "ALREADY_EXISTS"),
    (
        "a template in a missing atespace",
        lambda c: c.template(template(atespace="other")),
        "FAILED_PRECONDITION",
    ),
    ("a template with a dot", lambda c: c.template(template("a.b")), "INVALID_ARGUMENT"),
    ("a template with a slash", lambda c: c.template(template("a/b")), "INVALID_ARGUMENT"),
    ("a null in a variable", lambda c: c.template(template("n", A="a\0b")), "INVALID_ARGUMENT"),
    ("a huge variable", lambda c: c.template(template("n", A="a" * 131_072)), "INVALID_ARGUMENT"),
    ("an actor twice", lambda c: c.create("there"), "ALREADY_EXISTS"),
    ("an actor with a missing template", lambda c: c.create("new", "other"), "FAILED_PRECONDITION"),
    ("an actor in a missing atespace", lambda c: c.create("new", atespace="other"), "FAILED_PRECONDITION"),
    ("an actor with a dot", lambda c: c.create("a.b"), "INVALID_ARGUMENT"),
    ("an actor with a slash", lambda c: c.create("../../a"), "INVALID_ARGUMENT"),
    ("an actor without a name", lambda c: c.create(""), "INVALID_ARGUMENT"),
    ("reading a missing actor", lambda c: c.get("gone"), "NOT_FOUND"),
    ("resuming a missing actor", lambda c: c.resume("gone"), "NOT_FOUND"),
    ("suspending a missing actor", lambda c: c.suspend("gone"), "NOT_FOUND"),
    ("deleting a missing actor", lambda c: c.delete("gone"), "NOT_FOUND"),
    (
        "deleting another uid",
        lambda c: c.delete("there", options=ateapi_v1_pb2.DeleteOptions(uid="other")),
        "ABORTED",
    ),
    (
        "deleting another version",
        lambda c: c.delete("there", options=ateapi_v1_pb2.DeleteOptions(version=9)),
        "ABORTED",
    ),
    ("using a suspended actor", lambda c: c.control.endpoint(TEAM, "there", 1), "FAILED_PRECONDITION"),
    ("using a missing actor", lambda c: c.control.endpoint(TEAM, "gone", 1), "NOT_FOUND"),
    ("a policy for a missing actor", lambda c: c.policy("Create", actor=ref("gone")), "NOT_FOUND"),
    ("reading a missing policy", lambda c: c.policy("Get", actor=ref("there")), "NOT_FOUND"),
    (
        "a policy of another name",
        lambda c: c.policy("Create", actor=ref("there"), egress_policy=_policy(name="other")),
        "INVALID_ARGUMENT",
    ),
    (
        "a policy with an invalid rule",
        lambda c: c.policy(
            "Create",
            actor=ref("there"),
            egress_policy=ateapi_v1_pb2.EgressPolicy(rules=[ateapi_v1_pb2.EgressRule()]),
        ),
        "INVALID_ARGUMENT",
    ),
    (
        "updating a policy without a version",
        lambda c: c.policy("Update", actor=ref("runs"), egress_policy=_policy()),
        "INVALID_ARGUMENT",
    ),
    (
        "updating another policy",
        lambda c: c.policy("Update", actor=ref("runs"), egress_policy=_policy(uid="u", version=1)),
        "ABORTED",
    ),
    ("a policy twice", lambda c: c.policy("Create", actor=ref("runs")), "ALREADY_EXISTS"),
    (
        "a template with actors",
        lambda c: c.call(
            "DeleteActorTemplate", ateapi_v1_pb2.DeleteActorTemplateRequest(actor_template=ref("agent"))
        ),
        "FAILED_PRECONDITION",
    ),
    (
        "a negative page size",
        lambda c: c.call("ListActors", ateapi_v1_pb2.ListActorsRequest(options={"page_size": -1})),
        "INVALID_ARGUMENT",
    ),
    (
        "an invalid token",
        lambda c: c.call("ListActors", ateapi_v1_pb2.ListActorsRequest(options={"page_token": "é"})),
        "INVALID_ARGUMENT",
    ),
]


def _rule(host: str) -> ateapi_v1_pb2.EgressRule:
    return ateapi_v1_pb2.EgressRule(https=ateapi_v1_pb2.HttpsRule(hostnames=[host]))


def _policy(**metadata: Any) -> ateapi_v1_pb2.EgressPolicy:
    return ateapi_v1_pb2.EgressPolicy(
        metadata=ateapi_v1_pb2.ResourceMetadata(**metadata), rules=[_rule("api.example.com")]
    )


def test_unknown_method_is_unimplemented(echo: Client) -> None:
    get = ateapi_v1_pb2.GetActorRequest()
    assert code_of(lambda: echo.control.call("__init__", get, ateapi_v1_pb2.Actor, 1)) == "UNIMPLEMENTED"


@pytest.mark.parametrize(
    ("call", "code"), [case[1:] for case in _INVALID_CALLS], ids=[case[0] for case in _INVALID_CALLS]
)
def test_invalid_call_returns_status_and_changes_nothing(
    echo: Client, call: Callable[[Client], object], code: str
) -> None:
    echo.begin()
    for name in ("there", "runs"):
        echo.create(name)
    echo.resume("runs")
    echo.policy("Create", actor=ref("runs"), egress_policy=_policy())
    before = [echo.get(name) for name in ("there", "runs")]
    assert code_of(lambda: call(echo)) == code
    assert [echo.get(name) for name in ("there", "runs")] == before


@pytest.mark.parametrize("fields", [{"source_tag": ref("tag")}, {"actor_template": ref("agent", "other")}])
def test_actor_requires_template_in_same_atespace(echo: Client, fields: dict[str, Any]) -> None:
    echo.begin()
    actor = ateapi_v1_pb2.Actor(
        **{
            "metadata": ateapi_v1_pb2.ResourceMetadata(atespace=TEAM, name="a"),
            "actor_template": ref("agent"),
            **fields,
        }
    )
    code = code_of(lambda: echo.call("CreateActor", ateapi_v1_pb2.CreateActorRequest(actor=actor)))
    assert code in ("NOT_FOUND", "INVALID_ARGUMENT")


def test_overwrites_server_managed_fields(echo: Client) -> None:
    echo.atespace(TEAM)
    sent = template()
    sent.metadata.uid, sent.metadata.version = "mine", 7
    sent.status.golden_snapshot_status.error_message = "mine"
    created = echo.template(sent)
    assert len(created.metadata.uid) == 36
    assert (created.metadata.version, created.metadata.create_time) == (1, created.metadata.update_time)
    assert created.status.golden_snapshot_status.golden_tag == ref(created.metadata.uid)
    assert not created.status.golden_snapshot_status.error_message
    assert created.containers[0].wakeup_probe.timeout_seconds == 30
    assert (
        echo.call("GetActorTemplate", ateapi_v1_pb2.GetActorTemplateRequest(actor_template=ref("agent")))
        == created
    )


def test_actor_keeps_uid_and_increments_version(echo: Client) -> None:
    echo.begin()
    created = echo.create("a")
    assert created.status.state == ateapi_v1_pb2.ACTOR_STATE_SUSPENDED
    resumed = echo.resume("a")
    again = echo.resume("a")
    assert (resumed.resumed, again.resumed) == (True, False)
    assert resumed.actor == again.actor == echo.get("a")
    suspended = echo.suspend("a")
    assert suspended.status.snapshots[0].fidelity == ateapi_v1_pb2.SNAPSHOT_FIDELITY_VOLUMES
    assert echo.suspend("a") == suspended
    uids = {actor.metadata.uid for actor in (created, resumed.actor, suspended)}
    assert len(uids) == 1
    assert [actor.metadata.version for actor in (created, resumed.actor, suspended)] == [1, 2, 3]


def test_recreated_actor_has_new_uid(echo: Client) -> None:
    echo.begin()
    first = echo.create("a")
    echo.delete("a", options=ateapi_v1_pb2.DeleteOptions(uid=first.metadata.uid, version=1))
    assert code_of(lambda: echo.get("a")) == "NOT_FOUND"
    assert echo.create("a").metadata.uid != first.metadata.uid


def test_deletion_removes_running_actor_and_policy(echo: Client) -> None:
    echo.begin()
    echo.create("a")
    echo.resume("a")
    echo.policy("Create", actor=ref("a"), egress_policy=_policy())
    assert echo.delete("a").status.state == ateapi_v1_pb2.ACTOR_STATE_DELETING
    echo.create("a")
    assert code_of(lambda: echo.policy("Get", actor=ref("a"))) == "NOT_FOUND"


def test_policy_update_requires_current_version(echo: Client) -> None:
    echo.begin()
    echo.create("a")
    created = echo.policy("Create", actor=ref("a"), egress_policy=_policy())
    assert (created.metadata.atespace, created.metadata.name) == (TEAM, "default")
    wanted = ateapi_v1_pb2.EgressPolicy(metadata=created.metadata, rules=[_rule("other.example.com")])
    updated = echo.policy("Update", actor=ref("a"), egress_policy=wanted)
    assert (updated.metadata.uid, updated.metadata.version) == (created.metadata.uid, 2)
    assert code_of(lambda: echo.policy("Update", actor=ref("a"), egress_policy=wanted)) == "ABORTED"
    assert echo.policy("Get", actor=ref("a")).rules == [_rule("other.example.com")]


def test_lists_are_sorted_and_paginated(echo: Client) -> None:
    echo.begin()
    echo.atespace("aaa")
    echo.template(template(atespace="aaa"))
    for name in ("c", "a", "b"):
        echo.create(name)
    echo.create("z", atespace="aaa")
    found, token = [], ""
    while True:
        page = echo.call(
            "ListActors", ateapi_v1_pb2.ListActorsRequest(options={"page_size": 2, "page_token": token})
        )
        found += [(actor.metadata.atespace, actor.metadata.name) for actor in page.actors]
        if not (token := page.next_page_token):
            break
    assert found == [("aaa", "z"), (TEAM, "a"), (TEAM, "b"), (TEAM, "c")]
    of_one = echo.call("ListActors", ateapi_v1_pb2.ListActorsRequest(atespace="aaa"))
    assert [actor.metadata.name for actor in of_one.actors] == ["z"]
    templates = echo.call("ListActorTemplates", ateapi_v1_pb2.ListActorTemplatesRequest(atespace=TEAM))
    assert len(templates.actor_templates) == 1


def test_state_survives_reopening(tmp_path: Path) -> None:
    first = Client(open_echo(tmp_path)).begin()
    first.create("a")
    running = first.resume("a").actor
    first.control.close()
    second = Client(open_echo(tmp_path))
    assert second.get("a") == running
    assert not second.resume("a").resumed
    second.control.close()


def test_directory_is_locked(tmp_path: Path) -> None:
    control = open_echo(tmp_path)
    assert code_of(lambda: open_echo(tmp_path, lock_timeout=0)) == "UNAVAILABLE"
    control.close()
    open_echo(tmp_path, lock_timeout=0).close()


def test_reports_invalid_directory(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert code_of(lambda: open_echo(tmp_path / "file" / "control")) == "UNAVAILABLE"


def test_directory_is_private(tmp_path: Path) -> None:
    (tmp_path / "control").mkdir(mode=0o755)
    open_echo(tmp_path / "control").close()
    assert (tmp_path / "control").stat().st_mode & 0o777 == 0o700


def _committed() -> list[Path]:
    return sorted((REPOSITORY / "examples" / "substrate-v1" / "rendered").rglob("actortemplates/*.yaml"))


@pytest.mark.parametrize("path", _committed(), ids=lambda path: path.stem)
def test_accepts_rendered_template(echo: Client, path: Path) -> None:
    sent = read_template(yaml.safe_load(path.read_text()))
    assert isinstance(sent, ateapi_v1_pb2.ActorTemplate)
    echo.atespace(sent.metadata.atespace)
    created = echo.template(sent)
    assert created.containers == sent.containers
    echo.create("a", sent.metadata.name)
    assert echo.resume("a").actor.status.state == ateapi_v1_pb2.ACTOR_STATE_RUNNING


def test_concurrent_creates_succeed_once_per_name(echo: Client) -> None:
    from concurrent.futures import ThreadPoolExecutor

    echo.begin()

    def make(number: int) -> str:
        name = f"a{number % 40}"
        try:
            echo.create(name)
        except Exception as error:
            return str(getattr(error, "code", error))
        return f"made {echo.resume(name).actor.metadata.name == name}"

    with ThreadPoolExecutor(16) as pool:
        reported = list(pool.map(make, range(80)))
    assert sorted(reported) == ["ALREADY_EXISTS"] * 40 + ["made True"] * 40


def test_echo_accepts_any_image(echo: Client) -> None:
    assert echo.control.missing_commands({"containers": [{"image": IMAGE}]}) == ()


def test_deleted_actors_leak_no_resources(echo: Client, tmp_path: Path) -> None:
    def churn(first: int, last: int) -> int:
        for number in range(first, last):
            name = f"a{number}"
            uid = echo.create(name).metadata.uid
            echo.resume(name)
            echo.control.directories.create(uid)
            echo.suspend(name)
            echo.delete(name)
        return len(list(Path("/proc/self/fd").iterdir()))

    echo.begin()
    files = churn(0, 10)
    size = (tmp_path / "control" / "control.sqlite").stat().st_size
    assert churn(10, 60) < files + 25  # Objects left by other tests also open and close files.
    assert list((tmp_path / "control" / "actors").iterdir()) == []
    assert (tmp_path / "control" / "control.sqlite").stat().st_size == size
    assert not echo.control._lifecycle.locks._locks


def test_listens_only_on_loopback(echo: Client) -> None:
    assert code_of(lambda: serve_control(echo.control, "0.0.0.0:0")) == "INVALID_ARGUMENT"


@pytest.mark.server
def test_serves_calls_and_errors_over_grpc(tmp_path: Path) -> None:
    client = Client(open_echo(tmp_path)).begin()
    created = client.create("a")
    server, port = serve_control(client.control, "127.0.0.1:0")
    assert code_of(lambda: serve_control(client.control, f"127.0.0.1:{port}")) == "UNAVAILABLE"
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        get = channel.unary_unary(
            f"/{SERVICE}/GetActor",
            request_serializer=ateapi_v1_pb2.GetActorRequest.SerializeToString,
            response_deserializer=ateapi_v1_pb2.Actor.FromString,
        )
        assert get(ateapi_v1_pb2.GetActorRequest(actor=ref("a")), timeout=10) == created
        with pytest.raises(grpc.RpcError) as missing:
            get(ateapi_v1_pb2.GetActorRequest(actor=ref("gone")), timeout=10)
        assert missing.value.code() == grpc.StatusCode.NOT_FOUND
        assert missing.value.details() == f"actor `{TEAM}/gone` not found"
        resume = channel.unary_unary(
            f"/{SERVICE}/ResumeActor",
            request_serializer=ateapi_v1_pb2.ResumeActorRequest.SerializeToString,
            response_deserializer=ateapi_v1_pb2.ResumeActorResponse.FromString,
        )
        assert resume(ateapi_v1_pb2.ResumeActorRequest(actor=ref("a"))).resumed  # This call has no deadline.
        for method in ateapi_v1_pb2.DESCRIPTOR.services_by_name["Control"].methods:
            with pytest.raises(grpc.RpcError) as raised:
                channel.unary_unary(f"/{SERVICE}/{method.name}")(b"\xff", timeout=10)
            assert raised.value.code() == grpc.StatusCode.INTERNAL  # The request cannot be decoded.
    server.stop(None).wait()
    client.control.close()
