"""The rules see the same, however the files are laid out and whatever the workloads are called."""

import re
from pathlib import Path

import pytest
from kagent_review.access.comparison import compare_access
from kagent_review.access.evaluation import Access, evaluate
from kagent_review.inventory.view import open_view

from kagent_render.pipeline.options import RunOptions, no_progress
from tests.review.access.objects import Json
from tests.review.access.scenarios import BASE, GAINS, ROUTINE
from tests.review.inventory.repository import Repository, application, building_everything

pytestmark = pytest.mark.slow


def is_flat(files: Json) -> bool:
    """Return whether files are only manifests. Other examples are about their own layout."""
    texts = [text for text in files.values() if text is not None]
    are_manifests = all(str(text).startswith("apiVersion") for text in texts)
    return are_manifests and not re.search("/|kagent-render", " ".join(files))


EXAMPLES = {f"passes: {name}": ("", *example) for name, example in ROUTINE.items()}
EXAMPLES |= {f"{rule}: {name}": (rule, *example) for rule in GAINS for name, example in GAINS[rule].items()}
FLAT = [
    name
    for name, (_, base, edit) in EXAMPLES.items()
    if is_flat(base)
    and is_flat(edit)
    and not re.search("kind: (Kustomization|Application|.*ActorTemplate|Prepared)", f"{base}{edit}")
]


def scatter(repo: Repository, files: Json) -> None:
    """Give each file its own kustomization, and each Deployment a name that says nothing."""
    for path, text in files.items():
        renamed = re.sub(
            r"(kind: Deployment\nmetadata:\n  name: )(\S+)",
            lambda match: f"{match[1]}x{match[2][::-1]}",
            text or "",
        )
        if renamed:
            repo.write({f"{path}.d/a.yaml": renamed, f"{path}.d/kustomization.yaml": "resources: [a.yaml]"})


@pytest.mark.parametrize("name", ["exposure: namespace without mutual TLS", "credential: path of a store"])
def test_untouched_chart_is_read(repo: Repository, name: str) -> None:
    rule, base, edit = EXAMPLES[name]
    repo.write({"chart/Chart.yaml": "apiVersion: v2\nname: platform\nversion: 1.0.0\n"})
    repo.write({path if path in edit else f"chart/templates/{path}": text for path, text in base.items()})
    repo.write(BASE | {"application.yaml": application("chart")})
    repo.commit()
    repo.write(edit)
    assert rule in [finding["rule"] for finding in repo.run("diff").json["risks"]]


def read(repo: Repository) -> list[Access]:
    return evaluate(open_view(RunOptions(repo.path, offline=True), no_progress), [])


@pytest.mark.long
@pytest.mark.parametrize("name", FLAT)
def test_example_in_another_layout(tmp_path: Path, name: str) -> None:
    rule, base, edit = EXAMPLES[name]
    repositories = Repository(tmp_path / "base"), Repository(tmp_path / "head")
    scatter(repositories[0], BASE | base)
    scatter(repositories[1], BASE | base | edit)
    versions = list(map(read, repositories))
    rules = {finding.rule for finding in compare_access(*versions).findings}
    assert rule in rules if rule else not rules

    for repo, version in zip(repositories, versions, strict=True):
        if not all(source.is_tried for access in version for source in access.environment.stacks):
            with building_everything():
                complete = read(repo)
            assert [access.grant_set for access in complete] == [access.grant_set for access in version]
