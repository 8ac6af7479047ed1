"""Expansion of agent bindings into a tree, including cycles and the size limit."""

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.reasons import Condition
from kagent_render.compiler.tree.tree import MAX_NODES, TreeExpansion, build_tree
from kagent_render.manifests.hub import AgentTemplate
from tests.render.compiler.tree.build import (
    DEDICATED,
    INVALID,
    MCP,
    SHARED,
    bind,
    namespace_of,
    summarize,
    template,
)

REF = "agent.templateRef.name"


def expand(root: str, *templates: AgentTemplate, broken: tuple[str, ...] = ()) -> TreeExpansion:
    namespace = namespace_of(*templates, broken=[("AgentTemplate", name) for name in broken])
    return build_tree(namespace.templates[root], namespace)


def paths(expansion: TreeExpansion) -> list[str]:
    return [node.path for node in expansion.tree.nodes]


def test_template_without_sub_agents_has_one_node() -> None:
    (root,) = expand("r", template("r", MCP)).tree.nodes
    assert (root.path, root.parent, root.binding, root.tool) == ("", None, None, None)
    assert (root.name, root.description, root.isolation) == ("r", "the r agent", DEDICATED)


def test_each_binding_is_a_separate_node() -> None:
    diamond = [
        template("r", bind("left"), bind("right", isolation=DEDICATED)),
        template("left", bind("shared", "one", DEDICATED)),
        template("right", MCP, bind("shared", "two"), MCP, bind("shared", "three", DEDICATED)),
        template("shared"),
    ]
    expansion = expand("r", *diamond)
    assert [(node.path, node.parent, node.tool) for node in expansion.tree.nodes] == [
        ("", None, None),
        ("left", "", 0),
        ("left/one", "left", 0),
        ("right", "", 1),
        ("right/two", "right", 1),
        ("right/three", "right", 3),
    ]
    assert expansion.diagnostics == ()


def test_children_are_in_document_order() -> None:
    root = expand(
        "r", template("r", bind("b", "z"), MCP, bind("a", "m"), bind("b", "a")), *leaves("ab")
    ).tree.root
    assert [(child.tool, child.name, child.template.name) for child in root.children] == [
        (0, "z", "b"),
        (2, "m", "a"),
        (3, "a", "b"),
    ]


def leaves(names: str) -> list[AgentTemplate]:
    return [template(name) for name in names]


def test_node_uses_name_and_description_of_binding() -> None:
    node = expand("r", template("r", bind("c", "reviewer")), template("c")).tree.nodes[1]
    assert (node.name, node.description, node.isolation) == ("reviewer", "asks c", SHARED)


@pytest.mark.parametrize(
    ("templates", "expected"),
    [
        pytest.param([template("r", bind("gone"))], [("TemplateNotFound", "r", 0)], id="missing"),
        pytest.param(
            [template("r", MCP, bind("a"), bind("gone")), template("a", bind("lost"))],
            [("TemplateNotFound", "a", 0), ("TemplateNotFound", "r", 2)],
            id="every missing one is reported",
        ),
        pytest.param(
            [template("r", bind("a", "x"), bind("a", "y")), template("a", bind("gone"))],
            [("TemplateNotFound", "a", 0)],
            id="a template used twice is reported once",
        ),
        pytest.param([template("r", bind("r"))], [("CycleDetected", "r", 0)], id="self reference"),
        pytest.param(
            [template("r", bind("a")), template("a", MCP, bind("r"))],
            [("CycleDetected", "a", 1)],
            id="mutual",
        ),
        pytest.param(
            [template("r", bind("a")), template("a", bind("b")), template("b", bind("a"), bind("b"))],
            [("CycleDetected", "b", 0), ("CycleDetected", "b", 1)],
            id="two cycles below the root",
        ),
        pytest.param(
            [template("r", bind("a"), bind("b")), template("a", bind("b")), template("b", bind("a"))],
            [("CycleDetected", "a", 0), ("CycleDetected", "b", 0)],
            id="one cycle met from both sides is reported at both closing bindings",
        ),
        pytest.param(
            [template("r", bind("a"), bind("a", "b")), template("a", bind("c")), template("c")],
            [],
            id="a diamond is not a cycle",
        ),
        pytest.param(
            [template("r", bind("r"), bind("gone"), bind("a")), template("a", bind("gone"))],
            [("CycleDetected", "r", 0), ("TemplateNotFound", "a", 0), ("TemplateNotFound", "r", 1)],
            id="several errors",
        ),
        pytest.param(
            [template("r", bind("a")), template("a", namespace="other")],
            [("TemplateNotFound", "r", 0)],
            id="another namespace is out of reach",
        ),
    ],
)
def test_reports_missing_templates_and_cycles(
    templates: list[AgentTemplate], expected: list[tuple[str, str, int]]
) -> None:
    expansion = expand("r", *templates)
    errors = [(reason, name, f"spec.tools[{tool}].{REF}") for reason, name, tool in expected]
    assert sorted(summarize(expansion.diagnostics)) == errors
    assert {diagnostic.condition for diagnostic in expansion.diagnostics} <= {Condition.RESOLVED_REFS}


@pytest.mark.parametrize(
    ("bindings", "cycle"),
    [
        pytest.param({"r": "r"}, "r -> r", id="self reference"),
        pytest.param({"r": "a", "a": "r"}, "r -> a -> r", id="through the root"),
        pytest.param({"r": "a", "a": "b", "b": "c", "c": "a"}, "a -> b -> c -> a", id="below the root"),
    ],
)
def test_cycle_error_lists_its_members(bindings: dict[str, str], cycle: str) -> None:
    (diagnostic,) = expand("r", *(template(name, bind(to)) for name, to in bindings.items())).diagnostics
    assert diagnostic.message == f"agent bindings form the cycle `{cycle}`"


def test_binding_in_two_cycles_reports_the_first() -> None:
    templates = [template("r", bind("a"), bind("c")), template("a", bind("b")), template("c", bind("b"))]
    (diagnostic,) = expand("r", *templates, template("b", bind("r"))).diagnostics
    assert diagnostic.message == "agent bindings form the cycle `r -> a -> b -> r`"


@pytest.mark.parametrize("existing", ["incident-researcher", "x"], ids=["similar", "unrelated"])
def test_missing_template_message(existing: str, snapshot: SnapshotAssertion) -> None:
    root = template("r", bind("incident-resaercher", "researcher"))
    (diagnostic,) = expand("r", root, template(existing)).diagnostics
    assert (diagnostic.message, diagnostic.hint) == snapshot


def test_invalid_template_blocks_tree_without_new_error() -> None:
    expansion = expand("r", template("r", bind("a"), bind("b")), template("b"), broken=("a",))
    assert (paths(expansion), expansion.diagnostics) == (["", "b"], INVALID)


def test_unreferenced_invalid_template_does_not_block() -> None:
    assert not expand("r", template("r"), broken=("a",)).diagnostics


def test_expansion_continues_after_error() -> None:
    expansion = expand("r", template("r", bind("gone"), bind("r", "again"), bind("a")), template("a"))
    assert paths(expansion) == ["", "a"]


def wide(width: int) -> list[AgentTemplate]:
    return [template("r", *(bind("leaf", f"b{i}") for i in range(width))), template("leaf")]


def deep(depth: int) -> list[AgentTemplate]:
    chain = [template(f"t{i}", bind(f"t{i + 1}", isolation=DEDICATED)) for i in range(depth)]
    return [template("r", bind("t0")), *chain, template(f"t{depth}")]


def layered(width: int, depth: int) -> list[AgentTemplate]:
    """Build templates that would expand to `width ** depth` leaves."""
    fan = [template(f"t{i}", *(bind(f"t{i + 1}", f"b{n}") for n in range(width))) for i in range(depth)]
    return [template("r", bind("t0")), *fan, template(f"t{depth}")]


@pytest.mark.parametrize(
    ("templates", "parent", "tool"),
    [
        pytest.param(wide(63), None, 0, id="63 bindings make 64 nodes"),
        pytest.param(wide(64), "r", 63, id="64 bindings"),
        pytest.param(wide(5_000), "r", 63, id="5,000 bindings"),
        pytest.param(deep(62), None, 0, id="64 levels"),
        pytest.param(deep(63), "t62", 0, id="65 levels"),
        pytest.param(deep(5_000), "t62", 0, id="5,000 levels"),
        pytest.param(layered(2, 4), None, 0, id="32 nodes"),
        # The root and t0 to t49 use 51 nodes, which leaves 13 for the children of t49.
        pytest.param(layered(50, 50), "t49", 13, id="50 to the 50th"),
    ],
)
def test_limits_tree_to_64_nodes(templates: list[AgentTemplate], parent: str | None, tool: int) -> None:
    expansion = expand("r", *templates)
    expected = [("TreeTooLarge", parent, f"spec.tools[{tool}].agent")] if parent else []
    assert summarize(expansion.diagnostics) == expected
    assert len(expansion.tree.nodes) <= MAX_NODES
    assert (len(expansion.tree.nodes) == MAX_NODES) or not parent


def test_oversized_tree_still_reports_other_errors() -> None:
    bindings = [bind("leaf", f"b{i}") for i in range(70)]
    root = template("r", bind("r", "again"), bind("gone"), *bindings)
    found = summarize(expand("r", root, template("leaf")).diagnostics)
    assert found == [
        ("CycleDetected", "r", f"spec.tools[0].{REF}"),
        ("TreeTooLarge", "r", "spec.tools[65].agent"),
        ("TemplateNotFound", "r", f"spec.tools[1].{REF}"),
    ]


def test_missing_templates_do_not_count_towards_limit() -> None:
    root = template(
        "r", *(bind("gone", f"g{i}") for i in range(100)), *(bind("leaf", f"b{i}") for i in range(63))
    )
    assert {reason for reason, _, _ in summarize(expand("r", root, template("leaf")).diagnostics)} == {
        "TemplateNotFound"
    }


def test_size_error_names_root_and_limit(snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = expand("r", *deep(70)).diagnostics
    assert (diagnostic.message, diagnostic.hint) == snapshot
