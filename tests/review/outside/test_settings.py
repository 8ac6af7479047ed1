"""A changed setting of `kagent-render.yaml` is a risk, unless it is known to be harmless."""

from __future__ import annotations

import pytest

from tests.render.repository import config
from tests.review.outside.support import CONFIG, Json, Project

TEAM, OTHER_TEAM = {"kustomize": "a", "namespace": "a"}, {"kustomize": "b", "namespace": "b"}
CHART = {"helm": {"chart": "c", "values": ["v"]}}
V1 = {"target": "kagent/v1"}


def images(name: str, digit: str) -> Json:
    return {"images": {"claude": f"example.com/{name}@sha256:{digit * 64}"}}


def list_messages(project: Project, before: Json, after: Json) -> list[str]:
    project.merge({CONFIG: config(**before)})
    project.write({CONFIG: config(**after)})
    return [risk["message"] for risk in project.risks() if risk["rule"] == "setting"]


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        (
            {},
            {"artifacts": {"oci": {"mirrors": {"a.example": "b.example"}}}},
            "`artifacts.oci.mirrors[a.example]` is now `b.example`",
        ),
        ({"outputBranch": "deploy"}, {}, "`outputBranch` is no longer `deploy`"),
        ({"outputBranch": "deploy"}, {"outputBranch": "test"}, "changes from `deploy` to `test`"),
        ({"sources": ["*", "!a"]}, {"sources": ["*", "!b"]}, "`sources` loses `!a` and gains `!b`"),
        ({"entrypoints": [TEAM]}, {}, "`entrypoints` is no longer"),
        ({"sources": ["*"]}, {"sources": ["*", "!namespaces"]}, "gains `!namespaces`"),
        ({}, {"entrypoints": []}, "`entrypoints` is now `[]`"),
        (
            {"entrypoints": [TEAM]},
            {"entrypoints": [TEAM, OTHER_TEAM, {"kustomize": "b"}]},
            'gains `{"kustomize": "b"}`',
        ),
        ({"entrypoints": [TEAM, OTHER_TEAM]}, {"entrypoints": [TEAM]}, "loses"),
        ({"entrypoints": [TEAM]}, {"entrypoints": [{"kustomize": "./a"}]}, "loses"),
        ({"entrypoints": [TEAM]}, {"entrypoints": [TEAM, {"directory": "."}]}, "gains"),
        ({"entrypoints": [CHART]}, {"entrypoints": [{"helm": {"chart": "c", "values": ["w"]}}]}, "loses"),
        ({**V1, "entrypoints": [TEAM]}, {**V1, "entrypoints": [TEAM, OTHER_TEAM]}, "gains"),
        (images("ours", "1"), images("theirs", "1"), "theirs"),
    ],
)
def test_setting_is_named_with_its_values(project: Project, before: Json, after: Json, text: str) -> None:
    (message,) = list_messages(project, before, after)
    assert text in message


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, {"output": "rendered", "artifacts": {"oci": {"platform": "linux/amd64"}}}),
        ({}, {"kubeVersion": "1.35", "substrate": {"resources": {"cpu": 2}, "probeTimeoutSeconds": 5}}),
        ({"entrypoints": [{"kustomize": "b"}]}, {"entrypoints": [TEAM, {"kustomize": "b"}]}),
        (
            {**V1, "entrypoints": [TEAM | {"team": "t"}, CHART, {"directory": "."}]},
            {
                **V1,
                "entrypoints": [
                    TEAM | {"kustomize": "./a/kustomization.yaml", "team": "t/"},
                    {"helm": {"chart": "../agents/c", "values": ["./v"]}},
                    {"directory": "./"},
                ],
            },
        ),
        (images("ours", "1"), images("ours", "2")),
    ],
)
def test_harmless_setting_passes(project: Project, before: Json, after: Json) -> None:
    assert list_messages(project, before, after) == []


def test_new_project_is_compared_with_the_defaults(project: Project) -> None:
    project.write({"other/kagent-render.yaml": config(sources=["!a"])})
    (risk,) = project.risks()
    assert (risk["rule"], risk["file"], risk["line"]) == ("setting", "other/kagent-render.yaml", 5)
    project.write({"other/kagent-render.yaml": config(sources=["!b"])})
    assert project.ids() - {risk["id"]}


def test_invalid_settings_excuse_nothing(project: Project) -> None:
    other = "other/kagent-render.yaml"
    project.merge({other: config(sources=["!a"], typo=True)})
    project.write({CONFIG: config(typo=True), other: config(sources=["!a"])})
    assert project.places() == [("unreviewed", CONFIG), ("setting", other)]


def test_setting_that_a_lock_shows_is_one_risk(project: Project) -> None:
    project.write({CONFIG: config(substrate={"workerPoolNamespace": "other"})})
    project.render()
    assert [file for _, file in project.places()] == [CONFIG]
