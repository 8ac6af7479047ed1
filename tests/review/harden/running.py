"""Run `harden`, and ask what an agent can do afterwards."""

from tests.review.access.objects import (
    Json,
)
from tests.review.inventory.repository import Repository


def read(repo: Repository) -> dict[str, bytes]:
    return {str(path.relative_to(repo.path)): path.read_bytes() for path in repo.path.rglob("*.yaml")}


def can(repo: Repository) -> set[str]:
    """Return the abilities that any agent has without approval."""
    abilities = (entry for found in repo.run("show").json["agents"] for entry in found["abilities"])
    return {
        " ".join([entry["ability"], *entry["namespaces"]]) for entry in abilities if not entry["approval"]
    }


def harden(repo: Repository, contents: Json, arguments: str) -> list[str]:
    """Return the files that a fix edits. It must pass the gate, and a second run must change nothing."""
    repo.write(contents)
    repo.commit()
    before = read(repo)
    assert repo.run("harden", *arguments.split()).errors == []
    after = read(repo)
    assert repo.run("diff", "--fail-on", "risk").status == 0
    assert (repo.run("harden", *arguments.split()).json["fixes"], read(repo)) == ([], after)
    return sorted(path for path in after if before[path] != after[path])
