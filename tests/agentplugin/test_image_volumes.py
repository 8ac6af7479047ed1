import pytest

from kagent_render.agentplugin.status import agent_image_volumes, detect_image_volumes, split_version
from kagent_render.api.hub import IMAGE_VOLUMES_ANNOTATION
from tests.agentplugin.agents import agent


@pytest.mark.parametrize(
    ("major", "minor", "supported"),
    [
        ("1", "31", False),
        ("1", "33", False),
        ("1", "34", False),
        ("1", "34+", False),
        ("1", "35", True),
        ("1", "35+", True),
        ("1", "35++", True),
        ("1", "36+", True),
        ("1", "35.2", True),
        ("1", "35.2+", True),
        ("1", "34.9", False),
        ("1+", "35", True),
        ("2", "0", True),
        ("2", "0+", True),
        ("0", "99", False),
        ("1", "+35", True),
        ("1", "-35", False),
        ("1", "035", True),
    ],
)
def test_image_volumes_require_1_35(major: str, minor: str, supported: bool) -> None:
    found = detect_image_volumes(None, major, minor)
    assert (found.supported, found.decided_by) == (supported, "kubeVersion")


@pytest.mark.parametrize(
    ("major", "minor"),
    [
        ("", ""),
        ("1", ""),
        ("", "35"),
        ("v1", "35"),
        ("1", "35-gke.1"),
        ("1", "garbled"),
        ("1", " 35"),
        ("1", "3_5"),
        ("1", "٣٥"),
        ("1", "0x23"),
        ("1", ".35"),
        ("1", "35\n"),
        ("1", "9" * 5000),
        ("9" * 20, "0"),
        ("1.0", "35"),
    ],
)
def test_invalid_version_disables_image_volumes(major: str, minor: str) -> None:
    found = detect_image_volumes(None, major, minor)
    assert (found.supported, found.decided_by) == (False, "default")


@pytest.mark.parametrize(
    ("annotation", "supported"),
    [
        ("true", True),
        ("True", True),
        ("TRUE", True),
        (" true\n", True),
        ("false", False),
        ("", False),
        ("1", False),
        ("yes", False),
        ("tru", False),
    ],
)
@pytest.mark.parametrize("minor", ["34", "35", "garbled", ""])
def test_annotation_overrides_version(annotation: str, supported: bool, minor: str) -> None:
    found = detect_image_volumes(annotation, "1", minor)
    assert (found.supported, found.decided_by) == (supported, "annotation")


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("1.35", ("1", "35")),
        ("v1.35", ("1", "35")),
        ("v1.35.2", ("1", "35.2")),
        ("1.36+", ("1", "36+")),
        ("1.35.1-gke.100", ("1", "35.1-gke.100")),
        ("v1.34.1+k3s1", ("1", "34.1+k3s1")),
        ("10.0", ("10", "0")),
        ("", ("", "")),
        ("1", ("1", "")),
        ("new", ("new", "")),
    ],
)
def test_split_version(text: str, parts: tuple[str, str]) -> None:
    assert split_version(text) == parts


@pytest.mark.parametrize("text", ["1.35", "v1.35.2", "1.36+", "1.35.1-gke.100", "1.35.0-alpha.1+abc"])
def test_common_version_formats_are_accepted(text: str) -> None:
    assert agent_image_volumes(agent(), text).supported


@pytest.mark.parametrize("text", ["new", "v1", "1,35", "1.35-gke.1"])
def test_unparsable_kube_version_is_unsupported(text: str) -> None:
    assert not agent_image_volumes(agent(), text).supported


@pytest.mark.parametrize(
    ("annotation", "version", "expected"),
    [
        (None, None, (False, "default")),
        (None, "1.34", (False, "kubeVersion")),
        (None, "1.35", (True, "kubeVersion")),
        (None, "1.34.9+k3s1", (False, "kubeVersion")),
        (None, "1.35-gke.1", (False, "default")),
        (None, "v1", (False, "default")),
        (None, "new", (False, "default")),
        ("true", None, (True, "annotation")),
        ("false", "1.36", (False, "annotation")),
    ],
)
def test_agent_image_volumes(annotation: str | None, version: str | None, expected: tuple[bool, str]) -> None:
    annotations = {} if annotation is None else {IMAGE_VOLUMES_ANNOTATION: annotation}
    found = agent_image_volumes(agent(annotations=annotations), version)
    assert (found.supported, found.decided_by) == expected
