"""Tests for `verify --statement`, including validation with the in-toto reference library."""

from __future__ import annotations

import hashlib
import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from google.protobuf import json_format
from in_toto_attestation.predicates.provenance.v1 import provenance_pb2
from in_toto_attestation.v1 import statement_pb2
from in_toto_attestation.v1.resource_descriptor import ResourceDescriptor
from in_toto_attestation.v1.statement import Statement
from syrupy.assertion import SnapshotAssertion

from kagent_render import __version__
from kagent_render.agentplugin.model import PluginImage, ResolvedImages
from kagent_render.gitops.provenance import TREE_DIGEST, describe_artifact, describe_image
from kagent_render.pipeline import images
from tests.cli.team import edit
from tests.running import run, tree
from tests.source.git_repositories import git

pytestmark = pytest.mark.usefixtures("fresh_cache")


def get_statement(directory: Path, *args: str) -> Any:
    """Run a successful verification and return its statement."""
    result = run("verify", "--offline", "--statement", "-", *args, cwd=directory)
    assert result.status == 0, result.err
    return json.loads(result.out)


def dependencies(statement: Any) -> list[dict[str, Any]]:
    entries: list[dict[str, Any]] = statement["predicate"]["buildDefinition"]["resolvedDependencies"]
    return entries


@pytest.fixture
def known_images(monkeypatch: pytest.MonkeyPatch) -> None:
    """Resolve each plugin image to the digest in its reference, without a registry."""

    def get(
        root: object, config: object, settings: object, references: list[str], progress: object
    ) -> ResolvedImages:
        return ResolvedImages({name: PluginImage(name, name.partition("@")[2]) for name in references})

    monkeypatch.setattr(images, "resolve_plugin_images", get)


@pytest.fixture
def pairs(committed: Path) -> Path:
    return committed


@pytest.fixture
def agents(platform: Path, known_images: None) -> Path:
    for arguments in (
        ("init", "--quiet", "."),
        ("add", "--all"),
        ("commit", "--quiet", "--message", "start"),
    ):
        git(platform, *arguments)
    assert run("render", cwd=platform).status == 0
    git(platform, "commit", "--quiet", "--all", "--allow-empty", "--message", "rendered")
    return platform


@pytest.fixture(params=["pairs", "agents"])
def repository(request: pytest.FixtureRequest) -> Path:
    """Return a committed project with either pairs or PlatformAgents."""
    path: Path = request.getfixturevalue(request.param)
    return path


def test_reference_library_accepts_statement(repository: Path) -> None:
    statement = get_statement(repository)
    parsed = json_format.ParseDict(statement, statement_pb2.Statement())
    Statement.copy_from_pb(parsed).validate()
    predicate = json_format.ParseDict(statement["predicate"], provenance_pb2.Provenance())
    for descriptor in predicate.build_definition.resolved_dependencies:
        ResourceDescriptor.copy_from_pb(descriptor).validate()
    assert statement["predicateType"] == "https://slsa.dev/provenance/v1"
    assert predicate.build_definition.build_type.startswith("https://")
    assert predicate.run_details.builder.id.startswith("https://")
    assert dict(predicate.run_details.builder.version) == {"kagent-render": __version__}
    assert not predicate.run_details.HasField("metadata")


def test_subjects_are_output_files_with_digests(repository: Path) -> None:
    digests = {
        descriptor["name"]: descriptor["digest"] for descriptor in get_statement(repository)["subject"]
    }
    files = tree(repository / "rendered")
    assert digests == {
        f"rendered/{path}": {"sha256": hashlib.sha256(content).hexdigest()} for path, content in files.items()
    }


def test_dependencies_include_manifests_and_commit(repository: Path) -> None:
    entries = dependencies(get_statement(repository))
    files = {
        entry["name"]: entry.get("digest") for entry in entries if entry.get("name", "").endswith(".yaml")
    }
    manifests = [path for path in tree(repository) if "/" not in path and path.endswith(".yaml")]
    assert sorted([*files, "kagent-render.yaml"]) == manifests
    for path, digest in files.items():
        if digest is not None:
            assert digest == {"sha256": hashlib.sha256((repository / path).read_bytes()).hexdigest()}
    commit = git(repository, "rev-parse", "HEAD")
    assert {"name": "source", "digest": {"gitCommit": commit}} in entries
    assert dependencies(get_statement(repository, "--rev", "HEAD")) == entries


def test_digest_of_file_with_secret_is_withheld(pairs: Path) -> None:
    [inputs] = [
        descriptor
        for descriptor in dependencies(get_statement(pairs))
        if descriptor.get("name") == "inputs.yaml"
    ]
    assert "digest" not in inputs
    assert "withheld" in inputs["annotations"]


def test_commit_is_omitted_if_inputs_are_uncommitted(pairs: Path) -> None:
    edit(pairs / "lead.yaml", "You lead.", "You rule.")
    assert run("render", cwd=pairs).status == 0
    assert not any(
        "gitCommit" in descriptor.get("digest", {}) for descriptor in dependencies(get_statement(pairs))
    )
    (pairs / "notes.md").write_text("no input")
    git(pairs, "add", "--all")
    git(pairs, "commit", "--quiet", "--message", "edit")
    (pairs / "notes.md").write_text("still none")
    assert any(
        "gitCommit" in descriptor.get("digest", {}) for descriptor in dependencies(get_statement(pairs))
    )


def _remove(directory: Path) -> None:
    (directory / "spare.yaml").unlink()


def _empty(directory: Path) -> None:
    (directory / "spare.yaml").write_text("# nothing any more\n")


def _make_a_patch(directory: Path) -> None:
    text = "kind: Kustomization\npatches: [{path: spare.yaml}]\n"
    (directory / "kustomization.yaml").write_text(text)


LEFT_OUT = [_remove, _empty, _make_a_patch]


@pytest.mark.parametrize("leave_out", LEFT_OUT, ids=lambda change: change.__name__)
def test_commit_is_omitted_if_it_has_unverified_manifest(
    leave_out: Callable[[Path], None], pairs: Path
) -> None:
    spare = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: spare, namespace: team}\ndata: {key: text}\n"
    (pairs / "spare.yaml").write_text(spare)
    git(pairs, "add", "--all")
    git(pairs, "commit", "--quiet", "--message", "more")
    assert _commits(pairs)
    leave_out(pairs)
    assert not _commits(pairs)


def test_commit_is_omitted_if_it_has_unverified_root(rendered_team: Path, tmp_path: Path) -> None:
    for name in ("first", "second"):
        shutil.copytree(rendered_team, tmp_path / "both" / name)
    git(tmp_path, "init", "--quiet", "both")
    git(tmp_path / "both", "add", "--all")
    git(tmp_path / "both", "commit", "--quiet", "--message", "both")
    assert _commits(tmp_path / "both")
    shutil.rmtree(tmp_path / "both" / "second")
    assert not _commits(tmp_path / "both")


def test_commit_is_omitted_if_it_has_unverified_output(pairs: Path) -> None:
    (pairs / "rendered" / "old.yaml").write_text("kind: Old\n")
    git(pairs, "add", "--all")
    git(pairs, "commit", "--quiet", "--message", "more")
    (pairs / "rendered" / "old.yaml").unlink()
    assert not _commits(pairs)


def _commits(directory: Path) -> list[str]:
    commits = (entry.get("digest", {}).get("gitCommit") for entry in dependencies(get_statement(directory)))
    return [commit for commit in commits if commit]


def test_dependencies_include_images(pairs: Path, request: pytest.FixtureRequest) -> None:
    uris = {
        descriptor["uri"]: descriptor["digest"]
        for descriptor in dependencies(get_statement(pairs))
        if "uri" in descriptor
    }
    zeros = {"sha256": "0" * 64}
    assert uris == {"oci://registry.example.com/runtime": zeros, "oci://registry.example.com/pause": zeros}
    agents: Path = request.getfixturevalue("agents")
    uris = {
        descriptor["uri"]: descriptor["digest"]
        for descriptor in dependencies(get_statement(agents))
        if "uri" in descriptor
    }
    assert sorted(uris) == [
        f"oci://registry.example.com/plugins/{name}" for name in ("investigator", "probe", "stockout")
    ]


def test_dependencies_include_artifact_digests(incident: Path) -> None:
    [descriptor] = [
        entry for entry in dependencies(get_statement(incident)) if entry.get("uri", "").startswith("s3://")
    ]
    assert descriptor["uri"].startswith("s3://agent-content/plugins/repository-practices.zip?versionId=3HL4")
    assert list(descriptor["digest"]) == [TREE_DIGEST]


SECRET = "https://user:hunter2@git.example.com/a.git?token=hunter2"
ARTIFACTS = [
    ({"git": {"url": SECRET, "commit": "c" * 40}}, "git+https://git.example.com/a.git@" + "c" * 40),
    ({"oci": "registry.example.com/a b:1@sha256:" + "d" * 64}, "oci://registry.example.com/a%20b:1"),
    (
        {
            "s3": {
                "bucket": "b",
                "key": "k?x#y",
                "versionId": "v/1",
                "endpoint": "https://u:hunter2@s3.example.com",
            }
        },
        "s3://b/k%3Fx%23y?versionId=v%2F1",
    ),
]


@pytest.mark.parametrize(("identity", "uri"), ARTIFACTS)
def test_artifact_uri_has_no_credentials(identity: dict[str, object], uri: str) -> None:
    descriptor = describe_artifact(identity, "sha256:" + "e" * 64).to_json()
    assert descriptor["uri"] == uri
    assert "hunter2" not in json.dumps(descriptor)


def test_image_without_digest_is_listed() -> None:
    assert describe_image("registry.example.com/a:1").to_json() == {"uri": "oci://registry.example.com/a:1"}


def test_statement_is_reproducible(repository: Path, tmp_path: Path) -> None:
    first = run("verify", "--offline", "--statement", "-", cwd=repository).out
    other = tmp_path / "elsewhere" / "deeper"
    shutil.copytree(repository, other)
    assert run("verify", "--offline", "--statement", "-", "-j", "1", cwd=other).out == first
    assert str(repository) not in first
    assert str(Path.home()) not in first


def test_one_statement_covers_all_roots(rendered_team: Path, tmp_path: Path) -> None:
    for name in ("one", "two"):
        shutil.copytree(rendered_team, tmp_path / name)
    statement = get_statement(tmp_path)
    roots = statement["predicate"]["buildDefinition"]["externalParameters"]["roots"]
    assert [root["path"] for root in roots] == ["one", "two"]
    names = [descriptor["name"] for descriptor in statement["subject"]]
    assert len(names) == len(set(names))
    assert {name.partition("/")[0] for name in names} == {"one", "two"}


def test_failed_verification_writes_no_statement(pairs: Path) -> None:
    edit(pairs / "lead.yaml", "You lead.", "You rule.")
    result = run("verify", "--offline", "--statement", "out.json", cwd=pairs)
    assert result.status == 1
    assert "no provenance statement was written" in result.err
    assert not (pairs / "out.json").exists()


def test_statement_file_leaves_no_temporary_file(pairs: Path) -> None:
    result = run("verify", "--offline", "--statement", "out.json", cwd=pairs)
    assert (result.status, result.out) == (0, "")
    assert json.loads((pairs / "out.json").read_text()) == get_statement(pairs)
    assert list(pairs.glob(".*~")) == []


def test_builder_id_is_recorded(pairs: Path) -> None:
    builder = "https://ci.example.com/workflows/render@refs/heads/main"
    statement = get_statement(pairs, "--builder-id", builder)
    assert statement["predicate"]["runDetails"]["builder"]["id"] == builder


INVALID_FLAGS = [
    "--builder-id https://ci.example.com",
    "--statement - --builder-id ci",
    "--statement - --builder-id https://u:p@ci.example.com",
    "--statement - -o json",
    "--statement s.json -f -",
    "--statement none/s.json",
    "--statement rendered",
]


@pytest.mark.parametrize("flags", INVALID_FLAGS)
def test_invalid_arguments(pairs: Path, flags: str, snapshot: SnapshotAssertion) -> None:
    result = run("verify", "--offline", *flags.split(), cwd=pairs, stdin=b"")
    assert result.status == 2
    assert [line for line in result.err.splitlines() if line.lower().startswith("error:")] == snapshot
    assert list(pairs.glob(".*~")) == []


def test_project_without_output_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "kagent-render.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: RenderConfig\nspec: {}\n"
    )
    result = run("verify", "--offline", "--statement", "-", cwd=tmp_path)
    assert (result.status, result.out) == (2, "")
    assert "no rendered files to list" in result.err
