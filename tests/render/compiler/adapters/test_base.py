"""Tests for attributing an oversized configuration to its largest source field."""

from __future__ import annotations

import pytest

from kagent_render.compiler.adapters.base import largest_field
from kagent_render.compiler.model.target import MAX_CONFIG_BYTES
from tests.render.compiler.boundaries import agent, bundle, compile_lead, documents_of, template
from tests.render.compiler.claude import ANTHROPIC, claude
from tests.render.compiler.codex import OPENAI, codex
from tests.sample_manifests import model, server

LONG = "long" * 20
SHORT = template("lead", "tools: [{mcp: {server: {kind: RemoteMCPServer, name: server}, tools: [find]}}]")
SERVED = "{description: d, url: 'https://h'}"


def test_finds_largest_prompt() -> None:
    lead = template("lead", f"tools: [{agent('near', of='x')}]", prompt="systemPrompt: Short.")
    found = largest_field(bundle(lead, template("x", prompt=f"systemPrompt: {LONG}")))
    assert (found.document.ref.name, found.field) == ("x", ("spec", "systemPrompt"))


def test_measures_size_in_bytes() -> None:
    wide = template("lead", f"description: {'日' * 20}", prompt=f"systemPrompt: {'a' * 50}")
    assert largest_field(bundle(wide)).field == ("spec", "description")


@pytest.mark.parametrize(
    ("texts", "name", "field"),
    [
        pytest.param(
            (SHORT.replace("find", LONG), server(SERVED)),
            "lead",
            ("spec", "tools", 0, "mcp", "tools", 0),
            id="tool",
        ),
        pytest.param(
            (SHORT, server(SERVED.replace("//h", f"//h/{LONG}"))), "server", ("spec", "url"), id="URL"
        ),
        pytest.param(
            (SHORT, server(SERVED.replace("}", f", headersFrom: [{{name: X, value: {LONG}}}]}}"))),
            "server",
            ("spec", "headersFrom", 0),
            id="server header",
        ),
        pytest.param(
            (template("lead").replace("name: model", "name: gpt"), model(f"{{model: {LONG}}}", "gpt")),
            "gpt",
            ("spec", "model"),
            id="model",
        ),
        pytest.param(
            (
                template("lead").replace("name: model", "name: gpt"),
                model(OPENAI.replace("model: m", f"model: m, defaultHeaders: {{X: {LONG}}}"), "gpt"),
            ),
            "gpt",
            ("spec", "defaultHeaders", "X"),
            id="model header",
        ),
    ],
)
def test_considers_every_text_field(texts: tuple[str, ...], name: str, field: tuple[str | int, ...]) -> None:
    found = largest_field(bundle(*texts, variant="codex"))
    assert (found.document.ref.name, found.field) == (name, field)


def test_card_is_attributed_to_description() -> None:
    boundary, _ = claude(template("lead", "description: Leads.", prompt=f"systemPrompt: {LONG}"))
    origins = {variable.name: variable.provenance for variable in boundary.output.documents}
    assert {name: origin and origin.field for name, origin in origins.items()} == {
        "KAGENT_CONFIG_JSON": ("spec", "systemPrompt"),
        "KAGENT_AGENT_CARD_JSON": ("spec", "description"),
    }


def test_oversized_header_is_marked_sensitive() -> None:
    spec = SERVED.replace("}", f", headersFrom: [{{name: X, value: {'h' * MAX_CONFIG_BYTES}}}]}}")
    _, diagnostics = claude(SHORT, server(spec))
    assert {
        (diagnostic.field, diagnostic.sensitive) for diagnostic in diagnostics if diagnostic.is_error
    } == {("spec.headersFrom[0]", True)}


@pytest.mark.parametrize("engine", ["claude", "codex"])
def test_configuration_differs_from_python_only_in_its_engine(engine: str) -> None:
    compile_for_engine, llm = (claude, ANTHROPIC) if engine == "claude" else (codex, OPENAI)
    texts = (SHORT.replace("name: model", "name: own"), server(SERVED), model(llm, "own"))
    expected = documents_of(compile_lead(*texts)[0])
    expected["KAGENT_CONFIG_JSON"]["engine"] = engine
    expected["KAGENT_CONFIG_JSON"]["http_tools"][0]["name"] = "server"  # Other runtimes do not get it.
    documents = documents_of(compile_for_engine(*texts)[0])
    assert documents["KAGENT_CONFIG_JSON"]["model"].pop("key_variable")  # Nor do they get this.
    assert documents == expected
