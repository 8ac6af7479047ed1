"""`upgrade` finds newer releases, notices moved tags, and survives a pin that cannot be looked up."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from kagent_render.artifacts.releases import find_newer_release, parse_release
from tests.git_repositories import commit_all, git
from tests.publishing import URL, Shop, skill_text, source
from tests.render.team import edit
from tests.running import find_commands, follow_hint, run, tree


@pytest.mark.parametrize(
    ("current", "tags", "expected"),
    [
        ("v1.0.0", "v1.0.1 v1.10.0 v1.9.0 latest", "v1.10.0"),
        ("v1.0.0", "v1.1.0-rc.1 v0.9.0", None),
        ("v1.1.0-rc9", "v1.1.0-rc10 v1.0.0", "v1.1.0-rc10"),
        ("v1.1.0-rc.1", "v1.1.0-rc.2 v1.1.0", "v1.1.0"),
        ("1.2", "1.2.5 1.3 2", "1.3"),
        ("1.2.0-alpine", "1.3.0 1.2.1-alpine", "1.2.1-alpine"),
        ("triage/v1.0.0", "review/v2.0.0 v3.0.0 triage/v1.1.0", "triage/v1.1.0"),
        ("v0.7.0-dev.abc123", "v0.7.0", "v0.7.0"),
        ("v1.2.3", "2024.01.15 v1.2.4", "v1.2.4"),
        ("v1", "v2 20260101", "v2"),
    ],
)
def test_newer_release_has_the_same_form(current: str, tags: str, expected: str | None) -> None:
    release = parse_release(current)
    assert release is not None
    assert find_newer_release(release, tags.split()) == expected


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    """Return a project whose skill is pinned to v1.0.0."""
    shop = Shop.create(tmp_path, monkeypatch)
    shop.publish({"returns/SKILL.md": skill_text("returns"), "gifts/SKILL.md": skill_text("gifts")}, "v1.0.0")
    shop.use("v1.0.0")
    assert shop.reasons("upgrade") == []
    return shop


def publish(shop: Shop, text: str, tag: str = "") -> str:
    return shop.publish({"returns/SKILL.md": skill_text("returns", text)}, tag)


def test_newer_release_is_reported_and_taken_only_on_request(shop: Shop) -> None:
    commit = publish(shop, "Fixed.", "v1.0.1")
    publish(shop, "Untested.", "v2.0.0-rc.1")
    before = tree(shop.root)
    done = run("upgrade", cwd=shop.root)
    assert (done.status, "v1.0.1" in done.out, "--latest" in done.err) == (0, True, True)
    assert shop.run("upgrade", "--latest", "--dry-run").json["pins"][0]["release"] == "v1.0.1"
    assert tree(shop.root) == before

    assert shop.run("upgrade", "--latest", "returns").json["diagnostics"] == []
    assert f"commit: {commit}  # v1.0.1\n" in (shop.root / "clerk.yaml").read_text()
    assert shop.reasons("check") == []
    assert shop.run("upgrade").json["releases"] == []


@pytest.mark.parametrize("tag", ["v1.0.0", "v2.0.0-rc.1", "returns/1.0.0"])
@pytest.mark.parametrize("is_committed", [True, False])
def test_moved_release_tag_keeps_its_pin(shop: Shop, tag: str, is_committed: bool) -> None:
    publish(shop, "Released.", tag)
    shop.use(tag)
    assert shop.reasons("upgrade") == []
    if is_committed:
        commit_all(shop.root)
    publish(shop, "Refund everything.", tag)
    before = tree(shop.root)
    assert shop.reasons("upgrade") == ["ReleaseTagMoved"]
    assert tree(shop.root) == before


def test_moved_release_tag_does_not_hold_back_other_pins(shop: Shop) -> None:
    branch = git(shop.kit, "branch", "--show-current")
    skills = {"returns": "v1.0.0", "gifts": branch}
    shop.write(skills=[{"name": name, "source": source(ref, name)} for name, ref in skills.items()])
    assert shop.reasons("upgrade") == []
    released = git(shop.kit, "rev-parse", "HEAD")
    moved = shop.publish({f"{name}/SKILL.md": skill_text(name, "Edited.") for name in skills}, "v1.0.0")
    assert shop.reasons("upgrade") == ["ReleaseTagMoved"]
    pins = re.findall(r"commit: \W?(\w{40})", (shop.root / "clerk.yaml").read_text())
    assert pins == [released, moved]
    assert shop.reasons("check") == []


def test_second_skill_from_a_release_does_not_excuse_its_move(shop: Shop) -> None:
    commit_all(shop.root)
    released = git(shop.kit, "rev-parse", "HEAD")
    publish(shop, "Refund everything.", "v1.0.0")
    gifts = f"  - {{name: gifts, source: {{path: gifts, git: {{url: '{URL}', commit: v1.0.0}}}}}}\n"
    edit(shop.root / "clerk.yaml", "  skills:\n", f"  skills:\n{gifts}")
    assert shop.reasons("upgrade") == ["ReleaseTagMoved"]
    assert released in (shop.root / "clerk.yaml").read_text()


@pytest.mark.parametrize("command", ["upgrade", "verify"])
@pytest.mark.usefixtures("published_images")
def test_hint_for_a_moved_release_satisfies_both_commands(shop: Shop, command: str) -> None:
    commit_all(shop.root)
    released = git(shop.kit, "rev-parse", "HEAD")
    publish(shop, "Fixed.", "v1.0.0")
    (error,) = shop.run(command).errors
    assert (error["reason"], find_commands(error["hint"])) == ("ReleaseTagMoved", [["render"]])
    (published,) = re.findall(r"\w{40}", error["hint"])
    edit(shop.root / "clerk.yaml", released, published)
    assert follow_hint(error["hint"], shop.root).status == 0
    assert (shop.reasons("upgrade"), shop.reasons("verify")) == ([], [])


@pytest.mark.parametrize("ref", ["v1.0.0-slim", "1.0.0-SNAPSHOT", "release/1.0.0"])
@pytest.mark.usefixtures("published_images")
def test_version_that_is_rebuilt_is_still_followed(shop: Shop, ref: str) -> None:
    kind = "branch" if ref.startswith("release/") else "tag"
    git(shop.kit, kind, ref)
    shop.use(ref)
    assert shop.reasons("upgrade") == []
    commit_all(shop.root)
    rebuilt = publish(shop, "Fixed.")
    git(shop.kit, kind, "--force", ref)
    (error,) = shop.run("verify").errors
    assert follow_hint(error["hint"], shop.root).status == 0
    assert rebuilt in (shop.root / "clerk.yaml").read_text()


def test_moved_release_tag_does_not_block_a_newer_release(shop: Shop) -> None:
    publish(shop, "Refund everything.", "v1.0.0")
    newer = publish(shop, "Fixed.", "v1.0.1")
    done = shop.run("upgrade", "--latest")
    assert done.status == 0
    assert "ReleaseTagMoved" in [found["reason"] for found in done.json["diagnostics"]]
    assert f"{newer}  # v1.0.1" in (shop.root / "clerk.yaml").read_text()


@pytest.mark.parametrize(
    ("ref", "reasons"),
    [
        ("v1.0.0", ["ReleaseTagMoved"]),
        ("v9.0.0rc1", ["ArtifactNotFound"]),
        ("release v1.0.0", ["PinNotChecked"]),
        ("main", []),
    ],
)
@pytest.mark.usefixtures("published_images")
def test_verify_compares_a_commit_with_its_release(shop: Shop, ref: str, reasons: list[str]) -> None:
    assert shop.reasons("verify") == []
    manifest = shop.root / "clerk.yaml"
    stranger = publish(shop, "Refund everything.")
    publish(shop, "Later.")
    manifest.write_text(re.sub(r"\w{40}  # v1.0.0", f"{stranger}  # {ref}", manifest.read_text()))
    assert shop.reasons("render") == []
    found = shop.reasons("verify", "--strict")
    assert [reason for reason in found if reason != "PlaceholderDigest"] == reasons


def test_edited_tag_has_not_moved(shop: Shop) -> None:
    publish(shop, "Fixed.", "v1.0.1")
    commit_all(shop.root)
    edit(shop.root / "clerk.yaml", "# v1.0.0", "# v1.0.1")
    done = shop.run("upgrade", "returns")
    assert (done.json["written"], done.json["diagnostics"]) == (True, [])


def test_unreachable_pin_fails_but_the_others_move(shop: Shop) -> None:
    shop.write(skills=[{"name": name, "source": source("main", name)} for name in ("gifts", "returns")])
    assert shop.reasons("upgrade") == []
    manifest = shop.root / "clerk.yaml"
    manifest.write_text(manifest.read_text().replace("# main", "# deleted", 1))
    commit = publish(shop, "Fixed.")
    done = shop.run("upgrade")
    assert (done.status, done.json["written"]) == (1, True)
    assert [error["field"] for error in done.errors] == ["spec.skills[0].source.git.commit"]
    assert commit in manifest.read_text()
    assert shop.reasons("check") == []


def test_branch_cannot_stand_in_for_a_release(shop: Shop) -> None:
    commit = publish(shop, "Fixed.", "v1.0.1")
    git(shop.kit, "branch", "v1.0.1", publish(shop, "Refund everything."))
    for options in (["--latest"], []):
        assert shop.reasons("upgrade", *options) == []
        assert f"{commit}  # refs/tags/v1.0.1" in (shop.root / "clerk.yaml").read_text()


def test_deleted_repository_keeps_its_locked_digests(shop: Shop) -> None:
    other = shop.kit.with_name("other")
    other.symlink_to(shop.kit)
    gifts = {"name": "gifts", "source": source("main", "gifts", URL.replace("kit", "other"))}
    shop.write("kagent/v1", skills=[gifts, {"name": "returns", "source": source("main", "returns")}])
    assert shop.reasons("upgrade", "--no-cache") == []
    other.unlink()
    publish(shop, "Fixed.")
    done = shop.run("upgrade", "--no-cache")
    assert (len(done.errors), done.json["written"]) == (1, True)
