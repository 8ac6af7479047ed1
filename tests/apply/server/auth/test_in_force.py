"""Test that the audit log says which policy, token list and revision were in force."""

from __future__ import annotations

import hashlib
import json
from contextlib import closing
from pathlib import Path
from typing import Any

from kagent_apply.server.auth.access import open_access_control
from kagent_apply.server.auth.model import Caller, Verb
from kagent_apply.settings.model import Settings
from tests.apply.cli.real_server import commit
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.a2a_calls import message
from tests.apply.server.auth.company import AGENT, Company, open_company, rule
from tests.apply.server.auth.helpers import FakeClock, WarningLog, replace_file
from tests.polling import wait_until
from tests.running import run


def read_digests(log: Path, call: str) -> list[Any]:
    lines = map(json.loads, log.read_text().splitlines())
    return [line["digest"] for line in lines if line["call"] == call]


def digest_file(path: Path) -> str:
    return f"sha256:{hashlib.sha256(path.read_bytes()).hexdigest()}"


def test_each_policy_that_takes_effect_gets_a_line(tmp_path: Path) -> None:
    log = tmp_path / "audit"
    policy = write_access_file(tmp_path / "policy", kind="AccessPolicy", spec={"rules": []})
    expected = [digest_file(policy)]
    clock = FakeClock()
    with closing(open_access_control(Settings(policy=policy, audit=log), WarningLog(), clock)) as access:
        write_access_file(policy, kind="AccessPolicy", spec={"rules": [rule("get", subjects=["zoë"])]})
        expected.append(digest_file(policy))
        for _ in range(2):
            clock.now += 2
            assert access.authorizer.allows(Caller("zoë"), Verb.GET, NAMESPACE)
        assert read_digests(log, "PolicyLoaded") == expected

        log.rename(tmp_path / "rotated")
        access.reload()
        replace_file(policy, "invalid")
        access.reload()
        assert read_digests(log, "PolicyLoaded") == expected[1:]

    open_access_control(Settings(audit=log), WarningLog()).close()
    assert read_digests(log, "PolicyLoaded") == [expected[1], None]


def test_line_of_a_token_list_depends_on_its_holders_and_on_no_token(tmp_path: Path) -> None:
    log = tmp_path / "audit"
    for entry in {"token": "a" * 32}, {"sha256": "b" * 64}, {"token": "a" * 32, "groups": ["sre"]}:
        spec = {"tokens": [{"subject": "ann", **entry}]}
        tokens = write_access_file(tmp_path / "tokens", kind="TokenList", spec=spec)
        open_access_control(Settings(tokens=tokens, audit=log), WarningLog()).close()
    first, rotated, promoted = read_digests(log, "TokenListLoaded")
    assert first == rotated != promoted


def read_bindings(company: Company) -> list[tuple[str, str | None, str]]:
    lines = [line for line in company.read_audit() if line["call"] == "RevisionBound"]
    return [(line["target"], line["previousRevision"], line["revision"]) for line in lines]


def test_each_way_to_get_a_revision_names_the_instance_and_the_revision(tmp_path: Path) -> None:
    with open_company(tmp_path, on_new_revision="update") as company:
        company.set_policy(rule("*", subjects=["rep"]))
        client = company.client("rep")
        for _ in range(2):
            created = client.create(NAMESPACE, harness=HARNESS, template=AGENT, request_id="once")
        old = created.prepared_revision
        started = company.caller("rep", "JSONRPC", AGENT).call("SendMessage", message=message("Hi"))["task"]
        checkpoint = client.create_checkpoint(NAMESPACE, started["contextId"])
        assert read_bindings(company) == [(created.id, None, old), (started["contextId"], None, old)]

        repository = tmp_path / "repository"
        manifests = repository / "agents" / "specialists.yaml"
        manifests.write_text(manifests.read_text().replace("systemPrompt: ", "systemPrompt: Be brief. "))
        assert run("render", "--offline", cwd=repository).status == 0
        commit(repository)
        company.server.reload()
        new = wait_until(lambda: client.list_revisions(template=AGENT).pairs[0].serving, old.__ne__)

        client.update(NAMESPACE, created.id, dry_run=True)
        assert read_bindings(company) == []
        client.update(NAMESPACE, created.id)
        client.send(NAMESPACE, started["contextId"], "Hi")
        fork = client.fork(NAMESPACE, checkpoint.id)
        assert read_bindings(company) == [
            (created.id, old, new),
            (started["contextId"], old, new),
            (fork.id, None, old),
        ]
