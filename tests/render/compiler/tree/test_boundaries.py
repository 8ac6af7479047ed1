"""Runtime boundaries, the limit on Shared nesting, and binding names."""

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.reasons import Condition
from kagent_render.compiler.tree.boundaries import check_binding_names, fold_name
from kagent_render.manifests.hub import AgentTemplate
from tests.render.compiler.tree.build import DEDICATED, MCP, bind, graph_of, harness, summarize, template

LEAF = template("leaf")


def boundaries_of(*templates: AgentTemplate) -> list[list[str]]:
    return [[node.path for node in part] for part in graph_of("r", harness(), *templates).boundaries]


@pytest.mark.parametrize(
    ("templates", "expected"),
    [
        pytest.param([template("r")], [[""]], id="a root alone"),
        pytest.param(
            [template("r", bind("leaf", "b"), bind("leaf", "a"))],
            [["", "b", "a"]],
            id="Shared children run with the root, in tree order",
        ),
        pytest.param(
            [template("r", bind("leaf", "a", DEDICATED))],
            [[""], ["a"]],
            id="a Dedicated child has a separate runtime",
        ),
        pytest.param(
            [
                template("r", bind("s"), bind("leaf", "d", DEDICATED)),
                template("s", bind("leaf", "e", DEDICATED)),
            ],
            [["", "s"], ["s/e"], ["d"]],
            id="Dedicated bindings of the head and of its Shared children",
        ),
        pytest.param(
            [
                template("r", bind("s")),
                template("s", bind("d", isolation=DEDICATED)),
                template("d", bind("leaf", "t"), bind("leaf", "e", DEDICATED)),
            ],
            [["", "s"], ["s/d", "s/d/t"], ["s/d/e"]],
            id="a Dedicated edge resets the Shared level",
        ),
    ],
)
def test_splits_tree_into_boundaries(templates: list[AgentTemplate], expected: list[list[str]]) -> None:
    assert boundaries_of(*templates, LEAF) == expected
    assert graph_of("r", harness(), *templates, LEAF).diagnostics == ()


@pytest.mark.parametrize(
    ("templates", "expected"),
    [
        pytest.param([template("r", bind("s")), template("s", MCP)], [], id="one level"),
        pytest.param(
            [template("r", bind("s")), template("s", MCP, bind("leaf"))], [("s", 1)], id="two levels"
        ),
        pytest.param(
            [template("r", bind("s")), template("s", bind("t")), template("t", bind("leaf"))],
            [("s", 0), ("t", 0)],
            id="three levels, reported at each",
        ),
        pytest.param(
            [template("r", bind("s", isolation=DEDICATED)), template("s", bind("leaf"))],
            [],
            id="Shared below Dedicated",
        ),
        pytest.param(
            [
                template("r", bind("d", isolation=DEDICATED)),
                template("d", bind("s")),
                template("s", bind("leaf")),
            ],
            [("s", 0)],
            id="two levels below Dedicated",
        ),
        pytest.param(
            [template("r", bind("s", "a"), bind("s", "b", DEDICATED)), template("s", bind("leaf"))],
            [("s", 0)],
            id="a template that is allowed elsewhere",
        ),
    ],
)
def test_one_shared_level_per_boundary(
    templates: list[AgentTemplate], expected: list[tuple[str, int]]
) -> None:
    graph = graph_of("r", harness(), *templates, LEAF)
    errors = [("SharedDepthExceeded", name, f"spec.tools[{tool}].agent") for name, tool in expected]
    assert summarize(graph.diagnostics) == errors
    assert {diagnostic.condition for diagnostic in graph.diagnostics} <= {Condition.COMPATIBLE}


def test_reports_depth_error_even_if_template_is_missing() -> None:
    graph = graph_of("r", harness(), template("r", bind("s")), template("s", bind("gone")))
    assert {reason for reason, _, _ in summarize(graph.diagnostics)} == {
        "SharedDepthExceeded",
        "TemplateNotFound",
    }


def test_depth_error_refers_to_first_binding_of_reused_template() -> None:
    root = template("r", bind("s", "one"), bind("s", "other"))
    (diagnostic,) = graph_of("r", harness(), root, template("s", bind("gone", "two"))).diagnostics[:1]
    assert diagnostic.hint == "set `isolation: Dedicated` on binding `two` or on binding `one`"


def test_depth_error_names_both_bindings(snapshot: SnapshotAssertion) -> None:
    graph = graph_of(
        "r", harness(), template("r", bind("s", "one")), template("s", bind("leaf", "two")), LEAF
    )
    (diagnostic,) = graph.diagnostics
    assert (diagnostic.message, diagnostic.hint) == snapshot


@pytest.mark.parametrize(
    ("name", "valid"),
    [
        pytest.param("a", True, id="one letter"),
        pytest.param("Reviewer", True, id="upper case"),
        pytest.param("a-b_c9", True, id="hyphen, underscore, digit"),
        pytest.param("a" + "b" * 63, True, id="64 characters"),
        pytest.param("users", True, id="begins like the reserved name"),
        pytest.param("a" * 65, False, id="65 characters"),
        pytest.param("", False, id="empty"),
        pytest.param("9a", False, id="digit first"),
        pytest.param("_a", False, id="underscore first"),
        pytest.param("-a", False, id="hyphen first"),
        pytest.param("a.b", False, id="dot"),
        pytest.param("a/b", False, id="slash"),
        pytest.param("a b", False, id="blank"),
        pytest.param("a\n", False, id="line feed at the end"),
        pytest.param("é", False, id="letter beyond ASCII"),
        pytest.param("a٣", False, id="digit beyond ASCII"),
        pytest.param("\u212aelvin", False, id="Kelvin sign, whose lower case is ASCII"),
        pytest.param("user", False, id="reserved"),
        pytest.param("USER", False, id="reserved in another case"),
    ],
)
def test_validates_binding_name(name: str, valid: bool) -> None:
    graph = graph_of("r", harness(), template("r", MCP, bind("c", name)), template("c"))
    expected = [] if valid else [("NameInvalid", "r", "spec.tools[1].agent.name")]
    assert summarize(graph.diagnostics) == expected
    assert {diagnostic.condition for diagnostic in graph.diagnostics} <= {Condition.COMPATIBLE}


@pytest.mark.parametrize("name", ["9a", "x" * 1_000_000, "User"], ids=["pattern", "too long", "reserved"])
def test_invalid_name_message(name: str, snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = graph_of("r", harness(), template("r", bind("c", name)), template("c")).diagnostics
    assert (diagnostic.message, diagnostic.hint) == snapshot


@pytest.mark.parametrize(
    ("first", "second"),
    [("a", "a"), ("a", "A"), ("a-b", "a_b"), ("A-b", "a_B"), ("9", "9")],
)
def test_normalized_names_collide(first: str, second: str, snapshot: SnapshotAssertion) -> None:
    assert fold_name(first) == fold_name(second)
    graph = graph_of("r", harness(), template("r", bind("c", first), bind("c", second)), template("c"))
    found = [diagnostic for diagnostic in graph.diagnostics if diagnostic.reason == "DuplicateBindingName"]
    assert summarize(found) == [("DuplicateBindingName", "r", "spec.tools[1].agent.name")]
    assert found[0].condition is Condition.RESOLVED_REFS
    assert (found[0].message, found[0].hint) == snapshot


def shared_child(*bindings: str) -> AgentTemplate:
    return template("c", *(bind("leaf", name, DEDICATED) for name in bindings))


@pytest.mark.parametrize(
    ("root", "child", "expected"),
    [
        pytest.param(
            template("r", bind("c"), bind("leaf", "x")),
            shared_child("x"),
            [],
            id="a Shared child repeats a name of its parent",
        ),
        pytest.param(
            template("r", bind("c")), shared_child("c"), [], id="a child's binding named as the child"
        ),
        pytest.param(
            template("r", bind("c", isolation=DEDICATED), bind("leaf", "x")),
            shared_child("x"),
            [],
            id="a Dedicated child has a separate boundary",
        ),
        pytest.param(
            template("r", bind("c", isolation=DEDICATED), bind("leaf", "C")),
            shared_child(),
            [("r", 1)],
            id="a Dedicated binding is declared in its parent's boundary",
        ),
        pytest.param(
            template("r", bind("c", "one"), bind("c", "two")),
            shared_child("x"),
            [],
            id="a Shared template used twice",
        ),
        pytest.param(
            template("r", bind("c", "one"), bind("c", "two", DEDICATED)),
            shared_child("x"),
            [],
            id="used once in each of two boundaries",
        ),
        pytest.param(
            template("r", bind("c"), bind("leaf", "x"), bind("leaf", "X")),
            shared_child("x", "y"),
            [("r", 2)],
            id="only the same parent's names conflict",
        ),
    ],
)
def test_names_are_unique_in_a_template(
    root: AgentTemplate, child: AgentTemplate, expected: list[tuple[str, int]]
) -> None:
    graph = graph_of("r", harness(), root, child, template("leaf"))
    errors = [("DuplicateBindingName", name, f"spec.tools[{tool}].agent.name") for name, tool in expected]
    assert summarize(graph.diagnostics) == errors


def test_name_errors_in_reused_template_are_reported_once() -> None:
    root = template("r", *(bind("c", f"b{i}") for i in range(5)))
    graph = graph_of("r", harness(), root, shared_child("x", "9"), template("leaf"))
    (boundary, *_) = graph.boundaries
    assert sorted(summarize(check_binding_names(boundary))) == [
        ("NameInvalid", "c", "spec.tools[1].agent.name"),
    ]


def test_unresolved_binding_still_reserves_its_name() -> None:
    graph = graph_of("r", harness(), template("r", bind("gone", "a"), bind("c", "a")), template("c"))
    assert ("DuplicateBindingName", "r", "spec.tools[1].agent.name") in summarize(graph.diagnostics)
