"""Test `kagent-apply test`, `/save-test`, and what `check` and `diff` say about transcripts."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import jsonschema
import pytest
import yaml

import kagent_render
from kagent_local.conformance.model import Call, ModelRequest, Raw, Reply, scripted_model
from kagent_render.manifests.hub import ArtifactSource, GitSource
from tests.apply.cli.calling import call
from tests.cached import cache_package, read_package
from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import commit_all, git
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY

pytestmark = pytest.mark.usefixtures("forked_supervisors")

TESTS = ".kagent/tests/assistant.yaml"
TRANSCRIPTS = ".kagent/transcripts/agent-team/assistant"
AGENT = "agents/assistant.yaml"


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    root = Path(shutil.copytree(REPOSITORY / "examples/oncall", tmp_path / "project"))
    (block,) = code_blocks(read_page("docs/guides/testing.md"), "yaml")
    (root / TESTS).parent.mkdir()
    (root / TESTS).write_text(block.text)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(root)
    return root


def write_cases(root: Path, *cases: dict[str, Any], agent: str = "assistant") -> None:
    (root / f".kagent/tests/{agent}.yaml").write_text(
        yaml.safe_dump({"name": f"agent-team/{agent}", "cases": cases})
    )


def case(name: str, *evaluators: object, **inputs: object) -> dict[str, Any]:
    return {
        "name": name,
        "inputs": {"messages": [name], **inputs},
        "evaluators": list(evaluators or [{"Matches": "."}]),
    }


def record(root: Path, reply: str = "Fine.", *, passed: bool = True) -> None:
    """Forge a current transcript for every case."""
    tests = kagent_render.Project.open(root).check().tests
    for path, case in tests.cases.items():
        content = {"digest": case.digest, "model": "m", "passed": passed, "turns": [{"reply": reply}]}
        tests.write(path, yaml.safe_dump(content))


def stale(root: Path) -> set[str]:
    cases = kagent_render.Project.open(root).check().tests.cases.values()
    return {case.agent.removeprefix("agent-team/") for case in cases if case.state != "passed"}


def script(request: ModelRequest) -> Reply:
    if "Rubric" in request.prompt:
        if request.body.get("reasoning_effort") != "none":
            return Raw(400, '{"error": {"message": "Tools need /v1/responses, which this gateway lacks."}}')
        function = {
            "name": next(iter(request.tools)),
            "arguments": '{"reason": "Rude.", "pass": false, "score": 0}',
        }
        message = {"role": "assistant", "tool_calls": [{"id": "1", "type": "function", "function": function}]}
        choice = {"index": 0, "finish_reason": "tool_calls", "message": message}
        return Raw(
            200,
            json.dumps(
                {"id": "1", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice]}
            ),
        )
    if "status update" in request.system:
        return Raw(401) if request.prompt == "down" else "All is well."
    steps = {
        "logs": [Call("load_skill", {"name": "triage"}), *(Call("pods_log", {"name": pod}) for pod in "aab")],
        "delete": [Call("pods_delete", {"name": "web"})],
        "report": [Call("writer", {"task": "Report."})],
        "outage": [Call("writer", {"task": "down"})],
    }.get(request.prompt, [])
    done = len(request.results)
    return steps[done] if done < len(steps) else json.dumps({"seen": request.results[-3:]})


@pytest.mark.long
@pytest.mark.process
@pytest.mark.parametrize(
    ("engine", "provider"),
    [("claude", "Anthropic"), ("codex", "OpenAI\n  openAI: {apiFormat: responses}")],
    ids=["claude", "codex"],
)
def test_cases_run_on_the_other_engines(project: Path, engine: str, provider: str) -> None:
    edit(project / "agents/python-runtime.yaml", "kagent: {}", f"{engine}: {{}}")
    edit(project / AGENT, "provider: OpenAI", f"provider: {provider}")
    write_cases(
        project,
        case("logs", {"Matches": "crashed"}, tools={"pods_log": [{"result": "crashed"}]}),
        case("delete", {"NotCalled": "pods_delete"}, approvals={"pods_delete": "approve"}),
    )
    with scripted_model(script) as model:
        done = call("test", "--base-url", model.origin if engine == "claude" else model.url)
    assert (done.status, "1 passed, 1 failed" in done.out) == (1, True), done.out + done.err
    assert all(engine in request.headers["user-agent"] for request in model.requests)


@pytest.mark.process
def test_cases_run_with_mocks_and_only_failures_run_again(project: Path) -> None:
    logs = [
        {"when": {"name": "a"}, "result": "one"},
        {"when": {"name": "a"}, "result": [2]},
        {"error": "gone"},
    ]
    passing = case(
        "passes",
        {"JsonField": {"path": "seen.1", "value": "[2]"}},
        {"Matches": "one.*gone"},
        {"ArgumentCorrectness": {"tool_name": "pods_log", "expected_arguments": {"name": "a"}}},
        {"ApprovalRequested": "pods_delete"},
        {"NotCalled": "pods_delete"},
        {"TrajectoryMatch": ["writer", "load_skill", "pods_log", "pods_log"]},
        messages=["delete", "report", "logs"],
        tools={"pods_log": logs},
        approvals={"pods_delete": "deny"},
    )
    checks = (
        {"NotCalled": "pods_delete"},
        {"TrajectoryMatch": ["pods_list"]},
        {"MaxTokens": 1},
        {"LLMJudge": "Kind"},
    )
    write_cases(
        project, passing, case("delete", *checks, approvals={"pods_delete": "approve"}), case("outage")
    )
    record(project, passed=False)
    kept = (project / TRANSCRIPTS / "outage.yaml").read_text()
    with scripted_model(script) as model:
        done = call(
            "test", "--base-url", model.url, "--junit", "report.xml", env={"OPENAI_API_KEY": "my-own-key"}
        )
        assert "my-own-key" not in repr([request.headers for request in model.requests])
        assert done.status == 2, done.out + done.err
        assert "1 passed, 1 failed, 1 without a result; tokens:" in done.out, done.out
        assert (project / TRANSCRIPTS / "outage.yaml").read_text() == kept
        report = ElementTree.parse(project / "report.xml").iter("testcase")
        assert [[child.tag for child in testcase] for testcase in report] == [[], ["failure"], ["error"]]
        first = (project / TRANSCRIPTS / "delete.yaml").read_text()
        reasons = [failure.partition(":")[0] for failure in yaml.safe_load(first)["failures"]]
        assert reasons == [
            'no mock for pods_delete {"name"',
            "NotCalled",
            "TrajectoryMatch",
            "MaxTokens",
            "LLMJudge",
        ]

        write_cases(project, passing, case("delete", *checks, approvals={"pods_delete": "approve"}))
        done = call("test", "--base-url", model.url)
    assert (done.status, "1 failed" in done.out, "1 already current" in done.out) == (1, True, True)
    assert (project / TRANSCRIPTS / "delete.yaml").read_text() == first
    assert not (project / TRANSCRIPTS / "outage.yaml").exists()
    assert [
        diagnostic["reason"] for diagnostic in run("check", "-o", "json", cwd=project).json["diagnostics"]
    ] == ["TestFailed"]


@pytest.mark.process
@pytest.mark.usefixtures("fresh_cache")
def test_saved_chat_passes_but_another_model_is_not_current(project: Path) -> None:
    # This target reads the source of a skill, and the example's is made up.
    origin = GitSource("https://github.com/example/agents.git", "aefe56e928c40071f1de90b2491dffa1e6cb528f")
    cache_package(ArtifactSource(origin, "skills/triage"), read_package(project / "skills/triage"))
    edit(project / "kagent-render.yaml", "ateapi/v1", "kagent/v1")
    edit(project / "agents/python-runtime.yaml", "location: default", "location: s3://snapshots/team")
    edit(project / AGENT, "  annotations:\n    render.kagent.dev/dedicated: writer\n", "")
    (project / TESTS).unlink()
    with scripted_model(script) as model:
        typed = b"report\n/save-test Writes a report\n"
        chat = call("run", "--base-url", model.url, "--mcp", "cluster=none", stdin=typed)
        assert "writes-a-report.yaml" in chat.err, chat.err
        done = call("test", "--base-url", model.url, "--model", "other")
    assert (done.status, "may behave differently" in done.err) == (0, True), done.out + done.err
    (saved,) = kagent_render.Project.open(project).check().tests.cases.values()
    assert (saved.state, saved.spec.evaluators) == (
        "other model",
        [{"Called": "writer"}, {"Matches": "(?i)well"}],
    )
    assert "model: other" in saved.text


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("agent-team/assistant", "agent-team/asistant", 1),
        ("Contains", "Contain", 15),
        ("pods_list:", "pod_list:", 7),
        ("NotCalled: pods_delete", "NotCalled: pod_delete", 16),
        ("Contains: memory", "Matches: (", 15),
        ("approve}", "maybe}", 13),
        ("{name: web-1}", "{nmae: web-1}", 11),
        ("{name: web-1}", "{name: 1}", 11),
        ("Contains: memory", "Contains: [a, b]", 15),
        ("  evaluators:", "  metadata:", 3),
        ("cases:", "cases: ]", 2),
    ],
)
def test_mistake_is_reported_before_a_model_is_called(project: Path, old: str, new: str, line: int) -> None:
    edit(project / TESTS, old, new)
    done = call("test")
    assert (done.status, done.err.count("error[TestInvalid]"), f"{TESTS}:{line}:" in done.err) == (
        1,
        1,
        True,
    ), done.err


@pytest.mark.process
def test_missing_key_is_not_a_failed_case(project: Path) -> None:
    done = call("test", "--all", env={"OPENAI_API_KEY": ""})
    assert (done.status, "not run" in done.out, "OPENAI_API_KEY" in done.err) == (2, True, True), done.err


def test_unpinned_server_is_an_error(project: Path) -> None:
    shutil.rmtree(project / ".kagent/tools")
    done = call("test")
    assert (done.status, done.err.count("error[TestInvalid]"), "tools pin cluster" in done.err) == (
        1,
        1,
        True,
    )


def test_example_in_the_guide_matches_the_editor_schema(project: Path) -> None:
    jsonschema.validate(
        yaml.safe_load((project / TESTS).read_text()), json.loads(call("test", "--schema").out)
    )


def test_only_what_the_model_sees_makes_a_transcript_stale(project: Path) -> None:
    metadata = {"namespace": "agent-team", "name": "prompts"}
    objects: list[Any] = [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "Be kind."}}
    ]
    template = {
        "inline": {
            "modelConfig": {"name": "default-model"},
            "systemPromptFrom": {"name": "prompts", "key": "a"},
        }
    }
    for name in ("one", "two"):
        spec = {"harnessRef": {"name": "python-runtime"}, "template": template}
        agent = {"metadata": metadata | {"name": name, "labels": {"tier": "gold"}}, "spec": spec}
        objects.append({"apiVersion": "api.kagent.dev/v1alpha3", "kind": "Agent", **agent})
        write_cases(project, case("greets"), agent=name)
    (project / "agents/more.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    record(project)
    for path, old, new, expected in (
        ("agents/more.yaml", "Be kind.", "Be brief.", {"one", "two"}),
        ("agents/more.yaml", "gold", "silver", set()),
        ("agents/cluster.yaml", "8080", "9090", set()),
        ("agents/writer.yaml", "three", "two", {"assistant"}),
        (AGENT, "gpt-6.1-terra", "gpt-5", {"assistant", "one", "two"}),
        (AGENT, "requireApproval: true", "requireApproval: false", {"assistant"}),
        (".kagent/tools/agent-team/cluster.yaml", "Delete a Kubernetes Pod", "Remove a Pod", {"assistant"}),
        (TESTS, "OOMKilled", "Running", {"assistant"}),
    ):
        text = (project / path).read_text()
        (project / path).write_text(text.replace(old, new))
        assert stale(project) == expected, (path, old)
        assert all(case.digest for case in kagent_render.Project.open(project).check().tests.cases.values())
        (project / path).write_text(text)


def test_new_pin_of_a_skill_is_stale_only_if_its_files_differ(project: Path) -> None:
    def pin_head() -> None:
        commit_all(project)
        text, head = (project / AGENT).read_text(), git(project, "rev-parse", "HEAD").strip()
        (project / AGENT).write_text(re.sub(r"commit: \S+", f"commit: '{head}'", text))

    record(project)
    pin_head()
    assert stale(project) == set()
    edit(project / "skills/triage/SKILL.md", "first", "last")
    pin_head()
    assert "TranscriptStale" in run("check", cwd=project).err


def test_review_shows_behavior_but_a_transcript_decides_nothing(project: Path) -> None:
    write_cases(project, case("kept"), case("dropped"))
    record(project)
    commit_all(project)
    write_cases(project, case("kept"))
    edit(project / AGENT, "Say so", "Never say so")
    assert run("render", cwd=project).status == 0
    assert "TranscriptStale" in {
        error["reason"] for error in run("check", "--strict", "-o", "json", cwd=project).errors
    }
    statuses = {test["name"]: test["status"] for test in run("diff", "-o", "json", cwd=project).json["tests"]}
    assert statuses == {"dropped": "deleted or invalid", "kept": "not rerun"}
    record(project, "<b>Gone.", passed=False)
    for form, reply in (("text", "<b>Gone."), ("markdown", "<b>Gone."), ("html", "&lt;b&gt;Gone.")):
        done = run("diff", "-o", form, "--fail-on", "widening", cwd=project)
        assert done.status == 0
        assert all(
            text in done.out for text in ("1 test now fails", "passed before", "Fine.", reply, "dropped")
        ), done.out
    edit(project / AGENT, "requireApproval: true", "requireApproval: false")
    assert run("render", cwd=project).status == 0
    record(project)
    assert run("diff", "--fail-on", "widening", cwd=project).status == 1


TOKEN = "ghp_" + "Zx8Qw3Er7Ty1Ui5Op9As2Df6Gh4Jk0LmNbVc"


@pytest.mark.parametrize(
    ("path", "word"),
    [
        (TESTS, "OOMKilled"),
        (f"{TRANSCRIPTS}/diagnoses-without-deleting.yaml", "Fine."),
        (".kagent/tools/agent-team/cluster.yaml", "Delete a Kubernetes Pod"),
    ],
)
def test_check_rejects_a_key_and_nothing_shows_it(project: Path, path: str, word: str) -> None:
    record(project)
    commit_all(project)
    edit(project / path, word, TOKEN)
    assert "CredentialLiteral" in [
        error["reason"] for error in run("check", "-o", "json", cwd=project).errors
    ]
    for command in ("check", "diff"):
        done = run(command, cwd=project)
        assert TOKEN not in done.out + done.err


@pytest.mark.process
def test_saved_test_and_transcript_hold_no_secret(project: Path, tmp_path: Path) -> None:
    (project / TESTS).unlink()
    (project / "report.xml").symlink_to(tmp_path / "profile")
    (tmp_path / "secrets").write_text("{kind: Secret, metadata: {name: a}, stringData: {k: open-sesame}}")
    with scripted_model(lambda _: f"Use\n{TOKEN} or open-sesame.") as model:
        options = "--base-url", model.url, "--secrets", str(tmp_path / "secrets")
        call("run", *options, "--mcp", "cluster=none", stdin=f"{TOKEN} open-sesame\n/save-test a\n".encode())
        done = call("test", *options, "--junit", "report.xml")
    assert ("symbolic link" in done.err, (tmp_path / "profile").exists()) == (True, False)
    texts = [path.read_text() for path in project.glob(".kagent/**/a.yaml")]
    assert len(texts) == 2
    assert not re.search(f"{TOKEN}|sesame", "".join(texts))


@pytest.mark.process
def test_expected_output_threshold_and_judge(project: Path) -> None:
    replies, outages = iter(["500", "404"]), [Raw(503)]

    def answer(request: ModelRequest) -> Reply:
        if "Rubric" in request.prompt:
            return outages.pop() if outages else script(request)
        if request.prompt == "flaky":
            return next(replies)
        return "Hello" if request.results else ["Let me look.", Call("pods_list")]

    judged = case("judged", {"Equals": "Hello"}, {"LLMJudge": "Kind"}, tools={"pods_list": "web-7"})
    write_cases(
        project,
        case("flaky", {"Contains": 404}) | {"expected_output": 404},
        judged | {"expected_output": "Bye"},
    )
    assert call("test", "-k", "nothing").status == 2
    with scripted_model(answer) as model:
        done = call("test", "--base-url", model.url, "-k", "fla", "--repeat", "2", "--threshold", "0.5")
        assert (done.status, "1 of 2 runs passed" in done.out, "judged" in done.out) == (0, True, False)
        done = call("test", "--base-url", model.url)
    assert re.findall(r"(?m)^    (\w+):", done.out) == ["LLMJudge", "ExpectedOutput"], done.out
    assert all(text in model.requests[-1].prompt for text in ("judged", "pods_list", "web-7"))


def test_json_in_place_of_a_mock_is_one_error(project: Path) -> None:
    inputs = {"messages": ["Hi"], "tools": {"pods_list": {"pods": [], "count": 0}}}
    (project / TESTS).write_text(
        json.dumps({"name": "assistant", "cases": [{"name": "a", "inputs": inputs}]})
    )
    done = call("test")
    assert (done.err.count("error[TestInvalid]"), "under `result`" in done.err) == (1, True), done.err
