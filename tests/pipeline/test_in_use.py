from __future__ import annotations

import pytest

from kagent_render.pipeline.usage import check_in_use, names_in_use
from tests.manifests import documents, told

HEAD = "apiVersion: render.kagent.dev/v1alpha1\nkind: InUse\n"


def in_use(names: str, namespace: str = "team") -> str:
    return f"{HEAD}metadata: {{namespace: {namespace}, name: x}}\nspec: {{actorTemplates: {names}}}\n"


def test_groups_in_use_names_by_namespace() -> None:
    parsed = documents(in_use("[a, b]"), in_use("[b, c]"), in_use("[d]", "other"), in_use("[]", "none"))
    assert names_in_use(parsed) == {
        "team": frozenset("abc"),
        "other": frozenset("d"),
        "none": frozenset(),
    }
    assert list(check_in_use(parsed)) == []


def test_ignores_in_use_kind_of_other_api_group() -> None:
    parsed = documents(in_use("[a]").replace("render.kagent.dev", "other.example.com"))
    assert names_in_use(parsed) == {}
    assert list(check_in_use(parsed)) == []


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        pytest.param(in_use("5"), ["spec.actorTemplates"], id="a number"),
        pytest.param(in_use("name"), ["spec.actorTemplates"], id="one name"),
        pytest.param(in_use("[a, 5]"), ["spec.actorTemplates"], id="a number among names"),
        pytest.param(f"{HEAD}metadata: {{namespace: team}}\n", ["spec.actorTemplates"], id="no spec"),
        pytest.param(
            f"{HEAD}metadata: {{namespace: team}}\nspec: 5\n", ["spec.actorTemplates"], id="no mapping"
        ),
        pytest.param(f"{HEAD}spec: {{actorTemplates: [a]}}\n", ["metadata.namespace"], id="no namespace"),
    ],
)
def test_reports_invalid_in_use_document(text: str, fields: list[str]) -> None:
    parsed = documents(text)
    assert names_in_use(parsed) == {}
    assert told(list(check_in_use(parsed))) == [("InvalidSpec", field) for field in fields]
