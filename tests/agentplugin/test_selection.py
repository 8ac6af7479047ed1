import pytest

from kagent_render.agentplugin.status import admit_plugins, find_orphans, select_plugins
from kagent_render.api.hub import AgentPlugin
from tests.agentplugin.agents import AGENT, NAMESPACE, agent, plugin


@pytest.mark.parametrize(
    ("candidate", "selected"),
    [
        pytest.param(plugin("p", AGENT), True, id="exact"),
        pytest.param(plugin("p", ""), False, id="empty"),
        pytest.param(plugin("p", "Platform-Agent"), False, id="another case"),
        pytest.param(plugin("p", "platform-agen"), False, id="a prefix"),
        pytest.param(plugin("p", " platform-agent"), False, id="a space"),
        pytest.param(plugin("p", AGENT, "elsewhere"), False, id="another namespace"),
        pytest.param(plugin("not-valid", AGENT), True, id="validity does not matter"),
    ],
)
def test_selection_requires_same_namespace_and_exact_name(candidate: AgentPlugin, selected: bool) -> None:
    assert select_plugins(agent(), [candidate]) == ((candidate,) if selected else ())


def test_empty_agent_ref_never_matches() -> None:
    assert select_plugins(agent(name=""), [plugin("p", "")]) == ()


def test_selected_plugins_are_sorted_by_bytes() -> None:
    names = ["b", "a10", "a2", "a", "Z", "a-b", "ä"]
    selected = select_plugins(agent(), [plugin(name) for name in names])
    assert [found.name for found in selected] == ["Z", "a", "a-b", "a10", "a2", "b", "ä"]


@pytest.mark.parametrize(
    ("names", "admitted"),
    [
        (["goodplugin", "legacy-hyphen"], ["goodplugin"]),
        (["a" * 57], []),
        (["sessionstore", "toolcallaudit", "hermesotel"], []),
        (["agentroster"], ["agentroster"]),
        (["same", "same"], ["same"]),
        (["my-plugin", "myplugin"], ["myplugin"]),  # An invalid name reserves nothing.
    ],
)
def test_invalid_and_duplicate_names_are_not_admitted(names: list[str], admitted: list[str]) -> None:
    assert [found.name for found in admit_plugins([plugin(name) for name in names])] == admitted


def test_first_duplicate_is_admitted() -> None:
    first, second = plugin("same", image="one"), plugin("same", image="two")
    assert admit_plugins([first, second]) == (first,)


@pytest.mark.parametrize(
    ("candidate", "lost"),
    [
        pytest.param(plugin("p"), False, id="its agent exists"),
        pytest.param(plugin("p", "platfrom-agent"), True, id="a typing error"),
        pytest.param(plugin("p", AGENT, "elsewhere"), True, id="an agent of another namespace"),
        pytest.param(plugin("p", ""), True, id="no agent"),
        pytest.param(plugin("not-valid", "x"), True, id="validity does not matter"),
    ],
)
def test_find_orphans(candidate: AgentPlugin, lost: bool) -> None:
    assert find_orphans([candidate], {(NAMESPACE, AGENT)}) == ((candidate,) if lost else ())


def test_orphans_are_sorted() -> None:
    lost = [plugin("b", "x"), plugin("a", "x"), plugin("z", "x", "a-namespace")]
    assert [found.name for found in find_orphans(lost, set())] == ["z", "a", "b"]
