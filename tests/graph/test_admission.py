import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.api.hub import AgentTemplate, Isolation, LabelRequirement, LabelSelector
from kagent_render.diagnostics.reasons import Condition
from tests.graph.build import DEDICATED, bind, faults, graph_of, graphs, harness, match, pair, rule, template

INCLUDE = "spec.harnesses.include"
LABELS = "metadata.labels"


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
@pytest.mark.parametrize("root_include", [("h",), None], ids=["include", "selector"])
@pytest.mark.parametrize("isolation", list(Isolation))
def test_every_template_and_the_harness_must_accept_each_other(
    child: AgentTemplate,
    expected: list[tuple[str, str, str]],
    root_include: tuple[str, ...] | None,
    isolation: Isolation,
) -> None:
    root = template("r", bind("c", isolation=isolation), include=root_include)
    graph = graph_of("r", harness(admission=rule("off", "DoesNotExist")), root, child)
    assert faults(graph.diagnostics) == expected
    assert graph.is_valid is not bool(expected)
    assert {diagnostic.condition for diagnostic in graph.diagnostics} <= {Condition.ACCEPTED}
    assert {diagnostic.pair for diagnostic in graph.diagnostics} <= {pair("h", "r")}


@pytest.mark.parametrize("depth", [1, 2, 5])
def test_checks_templates_at_any_depth(depth: int) -> None:
    chain = [template(f"t{i}", bind(f"t{i + 1}", isolation=DEDICATED)) for i in range(depth)]
    graph = graph_of("t0", harness(), *chain, template(f"t{depth}", include=()))
    assert faults(graph.diagnostics) == [("NotIncluded", f"t{depth}", INCLUDE)]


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
    assert faults(graph.diagnostics) == [("HarnessNotFound", "r", "spec.harnesses.include[0].name")]


def test_missing_harness_does_not_hide_tree_errors() -> None:
    graph = graph_of("r", template("r", bind("gone"), bind("r", "again")))
    assert {reason for reason, _, _ in faults(graph.diagnostics)} == {
        "HarnessNotFound",
        "TemplateNotFound",
        "CycleDetected",
    }


def test_missing_harness_skips_include_check_of_children() -> None:
    graph = graph_of("r", template("r", bind("c")), template("c", include=()))
    assert faults(graph.diagnostics) == [("HarnessNotFound", "r", "spec.harnesses.include[0].name")]


def test_invalid_harness_blocks_pair_without_new_error() -> None:
    graph = graph_of("r", template("r"), broken=[("Harness", "h")])
    assert (graph.diagnostics, graph.blocked, graph.is_valid) == ((), True, False)


def test_harness_without_selector_admits_nothing(snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = graph_of("r", harness(admission=None), template("r")).diagnostics
    assert (diagnostic.reason.value, diagnostic.field) == ("NotAdmitted", LABELS)
    assert (diagnostic.message, diagnostic.hint) == snapshot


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


@pytest.mark.parametrize("selector", MISMATCHES.values(), ids=MISMATCHES)
def test_not_admitted_explains_label_mismatch(selector: LabelSelector, snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = graph_of(
        "r", harness(admission=selector), template("r", labels={"other": "x"})
    ).diagnostics
    assert (diagnostic.reason.value, diagnostic.field) == ("NotAdmitted", LABELS)
    assert (diagnostic.message, diagnostic.hint) == snapshot
