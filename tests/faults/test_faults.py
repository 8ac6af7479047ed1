"""Run the CLI on projects with one injected fault, and check the diagnostic and the files on disk."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.faults.cases import CASES
from tests.faults.repository import EXTRA, Edit, Fault, bindings, template
from tests.running import Run, run, tree

STAGES = ("Accepted", "ResolvedRefs", "Compatible", "Prepared")
SUCCESS = ("Accepted", "Resolved", "Compatible", "Prepared")

REASONS = {
    None: """YAMLInvalid InvalidSpec UnknownField UnsupportedVersion DuplicateObject CrossNamespaceReference
        SourceNotImmutable ConfigInvalid CredentialLiteral""",
    "Accepted": "HarnessNotFound NotIncluded NotAdmitted",
    "ResolvedRefs": """TemplateNotFound CycleDetected TreeTooLarge DuplicateBindingName ModelConfigNotFound
        MCPServerNotFound ConfigMapNotFound ConfigMapKeyNotFound DuplicatePromptSource PromptTemplateInvalid
        PromptRenderFailed ArtifactFetchFailed ArtifactNotFound ArtifactDigestMismatch ArtifactUnsafe
        ArtifactTooLarge ArtifactUnavailableOffline PluginManifestInvalid PluginSchemaUnsupported
        SkillNotFound SkillInvalid DuplicateSkillName""",
    "Compatible": """SharedDepthExceeded CapabilityUnsupported CapabilityUnproven ProviderUnsupported
        VolumeRequired EnvLimitExceeded EnvValueTooLong ReservedEnvName CredentialUnsupported NameInvalid
        CredentialKeysUnknown FieldIgnored RevisionTooLarge""",
}
"""The expected reasons of each condition, listed independently of the source code."""

CONDITION = {reason: condition for condition, reasons in REASONS.items() for reason in reasons.split()}


def call(command: str, fault: Fault, root: Path, *args: str) -> Run:
    return run(command, "-o", "json", "--offline", *fault.args, *args, cwd=root)


@pytest.mark.parametrize("fault", CASES.values(), ids=CASES)
def test_fault(fault: Fault, tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    root = tmp_path / "repository"
    fault.inject(root)
    before = tree(root)

    rendered = call("render", fault, root)
    assert rendered.status == (2 if fault.reason == "ConfigInvalid" else 1)
    (error,) = rendered.errors
    assert_diagnostic(error, fault, root)
    success = [(stage, "True", reason) for stage, reason in zip(STAGES, SUCCESS, strict=True)]
    assert actual_conditions(rendered) == {
        **dict.fromkeys(fault.failing_pairs, expected_conditions(fault)),
        **dict.fromkeys(fault.passing_pairs, success),
    }

    checked = call("check", fault, root)
    assert checked.status == rendered.status
    assert error in checked.errors
    assert rendered.json["changed"] == []
    assert tree(root) == before

    # --keep-going must leave the existing files of failing pairs untouched.
    partial = call("render", fault, root, "--keep-going")
    assert partial.status == rendered.status
    failing = tuple(
        "rendered/{namespace}/{harness}/{template}/".format(**pair)
        for pair in partial.json["agents"]
        if pair["revision"] is None
    )
    after = tree(root)
    assert [path for path in before if path.startswith(failing) and after.get(path) != before[path]] == []

    assert f"{error['message']} | {error['hint']}" == snapshot


def assert_diagnostic(error: dict[str, Any], fault: Fault, root: Path) -> None:
    assert (error["reason"], error["condition"]) == (fault.reason, CONDITION[fault.reason])
    ref, source = error["object"], error["source"]
    assert (ref and f"{ref['kind']}/{ref['name']}", error["field"]) == (fault.object, fault.field)
    assert source["path"] == fault.reported_file
    text = (root / fault.reported_file).read_text()
    assert text.count(fault.at) == 1, "the marker must be unique"
    lines = text.splitlines(keepends=True)[source["line"] - 1 :]
    assert "".join(lines)[source["column"] - 1 :].startswith(fault.at)
    for sentence in (error["message"], error["hint"]):
        assert sentence
        assert not sentence.endswith(".")


def expected_conditions(fault: Fault) -> list[tuple[str, str, str]]:
    """Return the expected conditions of a pair that `fault` breaks."""
    failing = CONDITION[fault.reason]
    if failing is None:
        return [(stage, "False", "Blocked") for stage in STAGES]
    at = STAGES.index(failing)
    return [
        *((stage, "True", reason) for stage, reason in zip(STAGES[:at], SUCCESS, strict=False)),
        (failing, "False", fault.reason),
        *((stage, "False", "Blocked") for stage in STAGES[at + 1 :]),
    ]


def actual_conditions(run: Run) -> dict[str, list[tuple[str, str, str]]]:
    return {
        pair["template"]: [(c["type"], c["status"], c["reason"]) for c in pair["conditions"]]
        for pair in run.json["agents"]
    }


ONE_PER_REASON = {fault.reason: fault for fault in CASES.values()}
del ONE_PER_REASON["ArtifactDigestMismatch"]  # Without a lock, there is nothing to differ from.


@pytest.mark.parametrize("fault", ONE_PER_REASON.values(), ids=ONE_PER_REASON)
def test_failed_render_does_not_create_output_directory(fault: Fault, tmp_path: Path) -> None:
    root = tmp_path / "repository"
    fault.inject(root)
    shutil.rmtree(root / "rendered")
    call("render", fault, root)
    assert not (root / "rendered").exists()


@pytest.mark.parametrize(
    "name",
    [
        "AgentTemplate: no namespace",
        "AgentTemplate: no name",
        "documents: a key twice",
        "documents: an unknown field",
        "Harness: kagent 1.0: no substrate",
        "Harness: kagent 1.0: the variant of the other API version",
    ],
)
def test_keep_going_preserves_pairs_that_an_invalid_object_might_declare(name: str, tmp_path: Path) -> None:
    root = tmp_path / "repository"
    CASES[name].inject(root)
    before = tree(root / "rendered")
    assert run("render", "--offline", "--keep-going", cwd=root).status in (1, 2)
    assert tree(root / "rendered").keys() >= before.keys()


def test_keep_going_with_strict_does_not_write_credential(tmp_path: Path) -> None:
    root = tmp_path / "repository"
    fault = CASES["Harness: a literal that is a credential, under --strict"]
    fault.inject(root)
    call("render", fault, root, "--keep-going")
    assert not any(b"ghp_" in data for data in tree(root / "rendered").values())


def test_cycle_is_reported_from_every_root(tmp_path: Path) -> None:
    root = tmp_path / "repository"
    text = "".join(
        template(name, bindings(f"next => {other}"))
        for name, other in (("one", "two"), ("two", "three"), ("three", "one"))
    )
    fault = Fault("CycleDetected", None, None, "", (Edit(EXTRA, "", text),))
    fault.inject(root)
    assert {(found["object"]["name"], found["message"]) for found in call("render", fault, root).errors} == {
        ("three", "agent bindings form the cycle `one -> two -> three -> one`"),
        ("one", "agent bindings form the cycle `two -> three -> one -> two`"),
        ("two", "agent bindings form the cycle `three -> one -> two -> three`"),
    }


def test_every_condition_has_test_cases() -> None:
    assert {CONDITION[fault.reason] for fault in CASES.values()} == set(REASONS)
