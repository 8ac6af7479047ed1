"""Finding candidate pairs, admitting templates, and resolving complete pairs."""

import random
from collections.abc import Mapping

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.reasons import Condition
from kagent_render.compiler.tree.attachment import (
    MAX_PAIR_DIAGNOSTICS,
    BrokenTemplate,
    PairGraph,
    find_candidates,
    resolve_pairs,
)
from kagent_render.compiler.tree.tree import MAX_NODES
from kagent_render.manifests.hub import AgentTemplate, Isolation, LabelRequirement, LabelSelector
from tests.render.compiler.tree.build import (
    DEDICATED,
    EVERYTHING,
    INVALID,
    bind,
    graph_of,
    graphs,
    harness,
    match,
    object_index,
    pair,
    pairs_of,
    rule,
    summarize,
    template,
)

INCLUDE = "spec.harnesses.include"
LABELS = "metadata.labels"


MISMATCHES = {
    "missing": match(k="v"),
    "different value": match(other="v"),
    "two values": rule("k", "In", "a", "b"),
    "many values": rule("k", "In", *"abcdefgh"),
    "NotIn": rule("other", "NotIn", "x", "y"),
    "Exists": rule("k", "Exists"),
    "DoesNotExist": rule("other", "DoesNotExist"),
    "two of three": LabelSelector((*match(k="v", l="w").requirements, LabelRequirement("other", "Exists"))),
}


NAMES = [f"t{i}" for i in range(7)]
Edges = dict[str, list[tuple[str, Isolation]]]


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        pytest.param([harness()], [], id="a Harness alone yields nothing"),
        pytest.param([template("t")], ["ns/h/t"], id="an include without its Harness is a candidate"),
        pytest.param([harness(), template("t")], ["ns/h/t"], id="included and admitted"),
        pytest.param([harness(admission=None), template("t")], ["ns/h/t"], id="included, not admitted"),
        pytest.param([harness(), template("t", include=())], [], id="admitted, not included"),
        pytest.param(
            [harness("a"), harness("b"), template("t", include=("b", "a"))],
            ["ns/a/t", "ns/b/t"],
            id="one candidate per include",
        ),
        pytest.param(
            [template("t", include=("h", "h"))], ["ns/h/t"], id="an include given twice counts once"
        ),
        pytest.param([harness(), template("t", include=None)], [], id="a selector alone yields nothing"),
        pytest.param(
            [
                template("z", include=("h",), namespace="b"),
                template("a", include=("h", "g"), namespace="b"),
                template("m", include=("h",), namespace="a"),
            ],
            ["a/h/m", "b/g/a", "b/h/a", "b/h/z"],
            id="sorted by namespace, Harness and template",
        ),
    ],
)
def test_finds_candidate_pairs(objects: list, expected: list[str]) -> None:  # type: ignore[type-arg]
    assert pairs_of(find_candidates(object_index(*objects))) == expected


@pytest.mark.parametrize(
    ("selector", "labels", "admitted"),
    [
        pytest.param(EVERYTHING, {}, True, id="an empty selector admits all"),
        pytest.param(match(k="v"), {"k": "v"}, True, id="matchLabels holds"),
        pytest.param(match(k="v"), {"k": "w"}, False, id="matchLabels, another value"),
        pytest.param(match(k="v"), {}, False, id="matchLabels, no label"),
        pytest.param(match(k="v", l="w"), {"k": "v"}, False, id="every label counts"),
        pytest.param(rule("k", "In", "a", "b"), {"k": "b"}, True, id="In, second value"),
        pytest.param(rule("k", "NotIn", "a"), {"k": "b"}, True, id="NotIn, another value"),
        pytest.param(rule("k", "NotIn", "a"), {}, True, id="NotIn, no label"),
        pytest.param(rule("k", "NotIn", "a"), {"k": "a"}, False, id="NotIn, the value"),
        pytest.param(rule("k", "Exists"), {"k": ""}, True, id="Exists, empty value"),
        pytest.param(rule("k", "Exists"), {}, False, id="Exists, no label"),
        pytest.param(rule("k", "DoesNotExist"), {}, True, id="DoesNotExist, no label"),
        pytest.param(rule("k", "DoesNotExist"), {"k": "v"}, False, id="DoesNotExist, a label"),
    ],
)
def test_selector_decides_whether_a_template_is_admitted(
    selector: LabelSelector, labels: Mapping[str, str], admitted: bool
) -> None:
    graph = graph_of("t", harness(admission=selector), template("t", labels=labels))
    assert graph.is_valid is admitted


def test_candidate_records_include_index() -> None:
    found = find_candidates(object_index(harness("b"), template("t", include=("b", "a"))))
    assert [(c.pair.harness, c.include, c.harness is None) for c in found] == [
        ("a", 1, True),
        ("b", 0, False),
    ]


def test_included_harness_that_is_broken_blocks_the_candidate() -> None:
    (found,) = find_candidates(object_index(template("t"), broken=[("Harness", "h")]))
    assert (found.harness, found.errors) == (None, INVALID)


@pytest.mark.parametrize(
    ("broken", "expected"),
    [
        pytest.param(
            BrokenTemplate("ns", "t", ("h", "g"), INVALID), ["ns/g/t", "ns/h/t"], id="by its includes"
        ),
        pytest.param(BrokenTemplate("ns", "t", (), INVALID), [], id="by its empty includes"),
        pytest.param(
            BrokenTemplate("other", "t", ("h",), INVALID), ["other/h/t"], id="alone in its namespace"
        ),
    ],
)
def test_broken_template_lists_its_pairs_as_blocked(broken: BrokenTemplate, expected: list[str]) -> None:
    found = find_candidates(object_index(harness(admission=match(k="v"))), [broken])
    assert pairs_of(found) == expected
    assert all(candidate.errors == INVALID and candidate.template is None for candidate in found)


@pytest.mark.parametrize(
    ("child", "expected"),
    [
        pytest.param(template("c"), [], id="included and admitted"),
        pytest.param(template("c", include=("g", "h")), [], id="included among others"),
        pytest.param(template("c", include=None), [], id="no include list, admitted"),
        pytest.param(template("c", include=()), [("NotIncluded", "c", INCLUDE)], id="nothing included"),
        pytest.param(template("c", include=("g",)), [("NotIncluded", "c", INCLUDE)], id="another included"),
        pytest.param(template("c", labels={"off": ""}), [("NotAdmitted", "c", LABELS)], id="not admitted"),
        pytest.param(
            template("c", include=None, labels={"off": ""}),
            [("NotAdmitted", "c", LABELS)],
            id="no include list, not admitted",
        ),
        pytest.param(
            template("c", include=(), labels={"off": ""}),
            [("NotAdmitted", "c", LABELS), ("NotIncluded", "c", INCLUDE)],
            id="neither",
        ),
    ],
)
@pytest.mark.parametrize("isolation", list(Isolation))
def test_every_template_and_the_harness_must_accept_each_other(
    child: AgentTemplate,
    expected: list[tuple[str, str, str]],
    isolation: Isolation,
) -> None:
    root = template("r", bind("c", isolation=isolation))
    graph = graph_of("r", harness(admission=rule("off", "DoesNotExist")), root, child)
    assert summarize(graph.diagnostics) == expected
    assert graph.is_valid is not bool(expected)
    assert {diagnostic.condition for diagnostic in graph.diagnostics} <= {Condition.ACCEPTED}
    assert {diagnostic.pair for diagnostic in graph.diagnostics} <= {pair("h", "r")}


@pytest.mark.parametrize("depth", [1, 2, 5])
def test_checks_templates_at_any_depth(depth: int) -> None:
    chain = [template(f"t{i}", bind(f"t{i + 1}", isolation=DEDICATED)) for i in range(depth)]
    graph = graph_of("t0", harness(), *chain, template(f"t{depth}", include=()))
    assert summarize(graph.diagnostics) == [("NotIncluded", f"t{depth}", INCLUDE)]


def test_reused_template_is_reported_once(snapshot: SnapshotAssertion) -> None:
    root = template("r", bind("c", "one"), bind("c", "two", DEDICATED))
    (diagnostic,) = graph_of("r", harness(), root, template("c", include=())).diagnostics
    assert diagnostic.message == snapshot


def test_not_included_points_to_child_template(snapshot: SnapshotAssertion) -> None:
    root = template("coordinator", bind("incident-researcher", "researcher"), include=("python-runtime",))
    child = template("incident-researcher", include=())
    (diagnostic,) = graphs(harness("python-runtime"), root, child)[
        "ns/python-runtime/coordinator"
    ].diagnostics
    assert diagnostic.source is not None
    assert diagnostic.source.path == "ns/AgentTemplate-incident-researcher.yaml"
    assert diagnostic.hint == snapshot


@pytest.mark.parametrize("others", [["python-runtime"], ["claude"], []], ids=["similar", "unrelated", "none"])
def test_missing_harness_points_to_include_entry(others: list[str], snapshot: SnapshotAssertion) -> None:
    included = "pyhton-runtimes"
    root = template("r", include=(included, "pyhton-runtime"))
    found = graphs(harness(included), *map(harness, others), root)
    assert found[f"ns/{included}/r"].is_valid
    (diagnostic,) = found["ns/pyhton-runtime/r"].diagnostics
    assert (diagnostic.reason.value, diagnostic.field) == (
        "HarnessNotFound",
        "spec.harnesses.include[1].name",
    )
    assert (diagnostic.message, diagnostic.hint) == snapshot


def test_harness_of_another_namespace_is_not_found() -> None:
    graph = graph_of("r", harness(namespace="other"), template("r"))
    assert summarize(graph.diagnostics) == [("HarnessNotFound", "r", "spec.harnesses.include[0].name")]


def test_missing_harness_does_not_hide_tree_errors() -> None:
    graph = graph_of("r", template("r", bind("gone"), bind("r", "again")))
    assert {reason for reason, _, _ in summarize(graph.diagnostics)} == {
        "HarnessNotFound",
        "TemplateNotFound",
        "CycleDetected",
    }


def test_missing_harness_skips_include_check_of_children() -> None:
    graph = graph_of("r", template("r", bind("c")), template("c", include=()))
    assert summarize(graph.diagnostics) == [("HarnessNotFound", "r", "spec.harnesses.include[0].name")]


def test_invalid_harness_blocks_pair_without_new_error() -> None:
    graph = graph_of("r", template("r"), broken=[("Harness", "h")])
    assert summarize(graph.diagnostics) == summarize(INVALID)


@pytest.mark.parametrize("selector", MISMATCHES.values(), ids=MISMATCHES)
def test_not_admitted_explains_label_mismatch(selector: LabelSelector, snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = graph_of(
        "r", harness(admission=selector), template("r", labels={"other": "x"})
    ).diagnostics
    assert (diagnostic.reason.value, diagnostic.field) == ("NotAdmitted", LABELS)
    assert (diagnostic.message, diagnostic.hint) == snapshot


def test_incident_example_has_three_pairs() -> None:
    runtime = {"example.com/runtime": "python"}
    common = {"include": ("python-runtime",), "labels": runtime, "namespace": "agent-team"}
    found = graphs(
        harness("python-runtime", match(**runtime), namespace="agent-team"),
        template(
            "incident-coordinator",
            bind("incident-researcher", "researcher"),
            bind("incident-reviewer", "reviewer", DEDICATED),
            **common,  # type: ignore[arg-type]
        ),
        template("incident-researcher", **common),  # type: ignore[arg-type]
        template("incident-reviewer", **common),  # type: ignore[arg-type]
    )
    assert {name: [part[0].path for part in graph.boundaries] for name, graph in found.items()} == {
        "agent-team/python-runtime/incident-coordinator": ["", "reviewer"],
        "agent-team/python-runtime/incident-researcher": [""],
        "agent-team/python-runtime/incident-reviewer": [""],
    }
    assert all(graph.is_valid for graph in found.values())


def test_collects_all_errors_in_source_order() -> None:
    root = template("r", bind("c", "user"), bind("gone"), bind("c", "USER"), bind("r"))
    graph = graph_of("r", harness(admission=match(k="v")), root, template("c", bind("c"), include=()))
    assert summarize(graph.diagnostics) == [
        ("NotAdmitted", "c", "metadata.labels"),
        ("NotIncluded", "c", "spec.harnesses.include"),
        ("SharedDepthExceeded", "c", "spec.tools[0].agent"),
        ("CycleDetected", "c", "spec.tools[0].agent.templateRef.name"),
        ("NotAdmitted", "r", "metadata.labels"),
        ("NameInvalid", "r", "spec.tools[0].agent.name"),
        ("TemplateNotFound", "r", "spec.tools[1].agent.templateRef.name"),
        ("DuplicateBindingName", "r", "spec.tools[2].agent.name"),
        ("NameInvalid", "r", "spec.tools[2].agent.name"),
        ("CycleDetected", "r", "spec.tools[3].agent.templateRef.name"),
    ]
    assert {diagnostic.pair for diagnostic in graph.diagnostics} == {pair("h", "r")}


def test_pair_of_a_broken_root_is_blocked_without_a_tree() -> None:
    broken = BrokenTemplate("ns", "r", ("h",), INVALID)
    (graph,) = resolve_pairs(object_index(harness(), broken=[("AgentTemplate", "r")]), [broken])
    assert (graph.tree, graph.boundaries) == (None, ())
    assert summarize(graph.diagnostics) == summarize(INVALID)


@pytest.mark.parametrize(
    "chain", [("r",), ("r", "a"), ("r", "a", "b")], ids=["one level", "two levels", "three levels"]
)
def test_broken_template_blocks_every_pair_above_it(chain: tuple[str, ...]) -> None:
    nested = (*chain[1:], "broken")
    templates = [
        template(name, bind(child, isolation=DEDICATED)) for name, child in zip(chain, nested, strict=True)
    ]
    found = graphs(harness(), *templates, template("other"), broken=[("AgentTemplate", "broken")])
    assert {name: summarize(graph.diagnostics) == summarize(INVALID) for name, graph in found.items()} == {
        **{f"ns/h/{name}": True for name in chain},
        "ns/h/other": False,
    }


_BINDINGS = st.lists(
    st.tuples(st.sampled_from([*NAMES, "gone", "broken"]), st.sampled_from(Isolation)), max_size=3
)
_GRAPHS = st.dictionaries(st.sampled_from(NAMES), _BINDINGS, max_size=len(NAMES))


def from_edges(edges: Edges) -> list[AgentTemplate]:
    return [
        template(name, *(bind(to, f"b{i}", isolation) for i, (to, isolation) in enumerate(targets)))
        for name, targets in edges.items()
    ]


def resolve_edges(edges: Edges) -> dict[str, PairGraph]:
    return graphs(harness(), *from_edges(edges), broken=[("AgentTemplate", "broken")])


def list_paths(edges: Edges, line: tuple[str, ...]) -> list[tuple[str, ...]]:
    """List all paths that extend `line` by brute force. A cyclic path ends at the repeated name."""
    if line[-1] in line[:-1] or line[-1] not in edges:
        return [line]
    return [line, *(path for to, _ in edges[line[-1]] for path in list_paths(edges, (*line, to)))]


@given(_GRAPHS)
@settings(max_examples=60, deadline=None)
def test_tree_of_random_graph_matches_brute_force(edges: Edges) -> None:
    for graph in resolve_edges(edges).values():
        root = graph.candidate.pair.template
        lines = list_paths(edges, (root,))
        cyclic = [line for line in lines if line[-1] in line[:-1]]
        missing = {line[-2] for line in lines if line[-1] not in {*edges, "broken"}}
        nodes = [line for line in lines if line[-1] in edges and line not in cyclic]
        assert graph.tree is not None
        assert len(graph.tree.nodes) == min(len(nodes), MAX_NODES)
        reasons = {reason for reason, _, _ in summarize(graph.diagnostics)}
        if len(nodes) > MAX_NODES:
            assert "TreeTooLarge" in reasons
            continue
        assert "TreeTooLarge" not in reasons
        assert [node.template.name for node in graph.tree.nodes] == [line[-1] for line in nodes]
        assert templates_with_reason(graph, "CycleDetected") == {line[-2] for line in cyclic}
        assert templates_with_reason(graph, "TemplateNotFound") == missing
        assert ("InvalidSpec" in reasons) == any(line[-1] == "broken" for line in lines)


def templates_with_reason(graph: PairGraph, reason: str) -> set[str]:
    return {name for found, name, _ in summarize(graph.diagnostics) if found == reason}


@given(_GRAPHS)
@settings(max_examples=100, deadline=None)
def test_every_node_is_in_exactly_one_boundary(edges: Edges) -> None:
    for graph in resolve_edges(edges).values():
        assert graph.tree is not None
        members = [node for part in graph.boundaries for node in part]
        assert sorted(node.path for node in members) == sorted(node.path for node in graph.tree.nodes)


@given(_GRAPHS, st.randoms(use_true_random=False))
@settings(max_examples=100, deadline=None)
def test_order_of_the_inventory_changes_nothing(edges: Edges, rng: random.Random) -> None:
    objects = [
        harness(),
        harness("g", EVERYTHING),
        *from_edges(edges),
        template("both", bind("t0"), include=("g", "h")),
    ]
    shuffled = rng.sample(objects, len(objects))
    assert resolve_pairs(object_index(*shuffled)) == resolve_pairs(object_index(*objects))


def test_suggestions_scale_to_thousands_of_templates() -> None:
    templates = [template(f"t{i:05}", bind(f"t{i:05}x", "next")) for i in range(2_000)]
    found = resolve_pairs(object_index(harness(), *templates))
    assert len(found) == len(templates)
    assert found[123].diagnostics[0].hint == "did you mean `t00123`?"


def test_fully_connected_graph_stops_at_limits() -> None:
    names = [f"t{i}" for i in range(30)]
    templates = [template(name, *(bind(other) for other in names)) for name in names]
    found = resolve_pairs(object_index(harness(), *templates))
    assert all(len(graph.tree.nodes) == MAX_NODES for graph in found if graph.tree)
    assert all(
        "TreeTooLarge" in {diagnostic.reason.value for diagnostic in graph.diagnostics} for graph in found
    )
    assert all(len(graph.diagnostics) <= MAX_PAIR_DIAGNOSTICS for graph in found)
