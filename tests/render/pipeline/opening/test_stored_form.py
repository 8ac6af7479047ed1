"""The working tree is read as Git would store it. These tests use the real git-crypt and Git LFS."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.fleets import write_fleet_team
from tests.git_repositories import commit_all, git
from tests.render.repository import AGENTS, PROMPTS, Repository, config
from tests.running import run, tree
from tests.support import find_program, repeats

pytestmark = pytest.mark.server

_PRIVATE = "The floor price is 41."
_CONFIG_MAP = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"namespace": "shop", "name": "private"},
    "data": {"text": _PRIVATE},
}
_PROMPT = "systemPromptFrom: {name: private, key: text}"
_SKILL = "skills: [{name: prices, source: {path: prices}}]"
_SKILL_FILE = "---\nname: prices\ndescription: Quotes prices.\n---\nQuote.\n"
_GENERATOR = {
    "namespace": "shop",
    "resources": ["shop/agents.yaml"],
    "configMapGenerator": [{"name": "private", "files": ["text=private.txt"]}],
    "generatorOptions": {"disableNameSuffixHash": True},
}


def _create(top: Path, directory: str = "") -> Repository:
    find_program("git-crypt")
    find_program("git-lfs")
    repo = Repository(top / directory)
    write_fleet_team(repo.path, "shop", ["clerk"])
    repo.render()
    commit_all(top)
    git(top, "crypt", "init")
    git(top, "lfs", "install", "--local", "--skip-repo")
    git(top, "config", "filter.rewrite.clean", "sed s/Help/Assist/")
    return repo


def _replace_prompt(repo: Repository, setting: str) -> None:
    manifest = repo.path / "shop/agents.yaml"
    manifest.write_text(manifest.read_text().replace("systemPrompt: Help.", setting))


_PATTERNS = st.sampled_from(["private.yaml", "agents.yaml", "*.lock.yaml", ".DS_Store", "yard/**"])


@settings(max_examples=repeats(8, long=100), deadline=None)
@example(directory="ai", filters={"private.yaml": "git-crypt"}, ignored={".DS_Store"}, is_needed=True)
@example(directory="", filters={"*.lock.yaml": "lfs"}, ignored={".DS_Store"}, is_needed=False)
@given(
    directory=st.sampled_from(["", "ai"]),
    filters=st.dictionaries(_PATTERNS, st.sampled_from(["git-crypt", "lfs", "rewrite", "absent"])),
    ignored=st.sets(st.sampled_from(["private.yaml", ".DS_Store", "/yard/"])),
    is_needed=st.booleans(),
)
def test_all_checks_agree_in_a_clean_working_tree(
    tmp_path_factory: pytest.TempPathFactory,
    directory: str,
    filters: dict[str, str],
    ignored: set[str],
    is_needed: bool,
) -> None:
    top = tmp_path_factory.mktemp("clean")
    repo = _create(top, directory)
    write_fleet_team(repo.path, "yard", ["welder"])
    if is_needed:
        _replace_prompt(repo, _PROMPT)
    attributes = "".join(f"{pattern} filter={name}\n" for pattern, name in filters.items())
    repo.write({".gitattributes": attributes, ".gitignore": "\n".join(ignored)})
    repo.write({"private.yaml": _CONFIG_MAP, "rendered/shop/.DS_Store": "Finder"})
    git(top, "add", "--all")
    git(top, "add", "--renormalize", ".")
    run("render", cwd=repo.path)
    commit_all(top)
    assert git(top, "status", "--porcelain") == ""

    verdicts = []
    for flags in ([], ["--staged"], ["--rev", "HEAD"]):
        result = repo.run("check", *flags)
        reasons = [found["reason"] for found in result.json["diagnostics"]]
        verdicts.append((result.status, reasons, result.json["changed"], result.json["agents"]))
    assert verdicts[0] == verdicts[1] == verdicts[2]
    if verdicts[0][0] == 0:
        assert repo.run("render", "--staged", "--exit-code").status == 0


@pytest.mark.parametrize("is_staged", [True, False])
@pytest.mark.parametrize(
    ("files", "setting"),
    [
        ({"private.yaml": _CONFIG_MAP}, _PROMPT),
        (
            {
                "private.yaml": _CONFIG_MAP,
                "kustomization.yaml": "resources: [shop/agents.yaml, private.yaml]",
            },
            _PROMPT,
        ),
        ({"private.txt": _PRIVATE, "kustomization.yaml": _GENERATOR}, _PROMPT),
        ({"prices/private.txt": _PRIVATE, "prices/SKILL.md": _SKILL_FILE}, _SKILL),
    ],
    ids=["manifest", "resource", "generator", "skill"],
)
def test_encrypted_file_stops_only_an_agent_that_needs_it(
    tmp_path: Path, files: dict[str, object], setting: str, is_staged: bool
) -> None:
    repo = _create(tmp_path)
    git(tmp_path, "remote", "add", "origin", "https://git.example/a")
    if "kustomization.yaml" in files:
        repo.configure(entrypoints=[{"kustomize": "."}])
        repo.commit()
    repo.write({".gitattributes": "private.* filter=git-crypt\n", **files})
    if is_staged:
        repo.commit()
    repo.render("--strict")
    assert repo.run("diff", "--fail-on", "risk").status == 0

    _replace_prompt(repo, setting)
    (error,) = repo.run("render").errors
    assert "encrypted" in error["message"] + error["hint"]
    assert "private" in error["message"] + error["hint"]
    assert _PRIVATE.encode() not in b"".join(tree(tmp_path / "rendered").values())
    assert _PRIVATE not in run("diff", "--offline", cwd=tmp_path).out


def _chart(template: str = AGENTS, **options: object) -> dict[str, object]:
    return {
        "kagent-render.yaml": config(entrypoints=[{"helm": {"chart": "chart", **options}}]),
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "shop", "version": "1.0.0"},
        "chart/templates/agents.yaml": template,
    }


def _overlay(**fields: object) -> dict[str, object]:
    return {"agents.yaml": AGENTS, "kustomization.yaml": {"resources": ["agents.yaml"], **fields}}


_PATCHES = [{"path": "private.yaml"}]
_INCLUDING_AGENTS = AGENTS.replace("gpt-5-mini", '{{ .Files.Get "private.txt" | quote }}')
_FOR_CONTROLLER = {"kagent-render.yaml": config(target="kagent/v1"), "a.yaml": AGENTS.removesuffix(PROMPTS)}


@pytest.mark.parametrize(
    ("files", "encrypted", "reasons"),
    [
        (_chart(values=["private.yaml"]), "private.yaml", ["SourceEncrypted"]),
        (_chart(), "chart/values.yaml", ["SourceEncrypted"]),
        (_chart(_INCLUDING_AGENTS), "chart/private.txt", ["SourceEncrypted"]),
        (_chart(), "chart/templates/private.yaml", []),
        (_overlay(patches=_PATCHES), "private.yaml", ["SourceEncrypted"]),
        (_overlay(secretGenerator=[{"name": "db", "envs": ["private.env"]}]), "private.env", []),
        (
            _overlay(resources=["agents.yaml", "db"]) | {"db/kustomization.yaml": {"patches": _PATCHES}},
            "db/private.yaml",
            [],
        ),
        (_FOR_CONTROLLER, "private.yaml", ["ConfigMapNotFound"]),
    ],
)
def test_encrypted_input_is_an_error_only_if_it_can_change_an_agent(
    tmp_path: Path, files: dict[str, object], encrypted: str, reasons: list[str]
) -> None:
    for program in ("git-crypt", "helm", "kustomize"):
        find_program(program)
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": config(), ".gitattributes": f"{encrypted} filter=git-crypt\n", **files})
    commit_all(tmp_path)
    git(tmp_path, "crypt", "init")
    repo.write({encrypted: PROMPTS.replace("Help.", _PRIVATE)})
    repo.commit()

    result = repo.run("render")
    assert [error["reason"] for error in result.errors] == reasons
    assert _PRIVATE not in result.out + result.err
    if reasons:
        assert "encrypted" in result.errors[0]["message"] + result.errors[0]["hint"]
        assert not (tmp_path / "rendered").exists()
    else:
        assert _PRIVATE not in repo.render("--strict")


@pytest.mark.parametrize("header", ["U2FsdGVkX1", "$ANSIBLE_VAULT", "version https://git-lfs.github.com"])
def test_plain_manifest_cannot_pass_for_ciphertext(tmp_path: Path, header: str) -> None:
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": config(), "agents.yaml": f"{header}: 1\n---\n{AGENTS}"})
    assert "clerk" in repo.render()


def test_unstaged_edit_of_a_filtered_file_is_reported(tmp_path: Path) -> None:
    repo = _create(tmp_path, "ai")
    repo.write({".gitattributes": "agents.yaml filter=rewrite\n"})
    _replace_prompt(repo, "systemPrompt: Help twice.")
    assert repo.findings("warning") == [("SourceSkipped", "shop/agents.yaml")]
    assert "`ai/shop/agents.yaml` are not seen" in repo.run("diff").err
    git(tmp_path, "add", "--all")
    assert repo.findings("warning") == []
    assert "Assist twice." in repo.render()


@pytest.mark.parametrize("command", [("worktree", "add"), ("clone", ".")])
def test_other_checkouts_and_ignored_output_are_left_alone(tmp_path: Path, command: tuple[str, str]) -> None:
    repo = _create(tmp_path)
    git(tmp_path, *command, "others/draft")
    write_fleet_team(tmp_path / "others/draft", "shop", ["porter"])
    repo.write({".gitignore": ".DS_Store\n", "rendered/.DS_Store": "Finder"})
    assert repo.run("render", "--strict").json["changed"] == []
    for arguments in (["check", "--strict"], ["generate"], ["diff", "--fail-on", "risk"]):
        assert run(*arguments, cwd=tmp_path).status == 0
    assert (tmp_path / "rendered/.DS_Store").exists()
    assert "porter" in Repository(tmp_path / "others/draft").render()


def test_missing_index_is_not_an_empty_commit(tmp_path: Path) -> None:
    _create(tmp_path)
    for command in ("render", "check", "diff"):
        result = run(command, "--staged", cwd=tmp_path, env={"GIT_INDEX_FILE": ".git/gone"})
        assert result.status == 2
        assert ".git/gone` does not exist" in result.err
