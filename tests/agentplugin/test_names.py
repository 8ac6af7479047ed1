import pytest

from kagent_render.agentplugin.status import (
    BUILT_IN_PLUGINS,
    find_built_in,
    is_valid_name,
    normalize_name,
    volume_name,
)


@pytest.mark.parametrize("name", ["a", "stockout", "plugin9", "a" * 56])
def test_valid_names(name: str) -> None:
    assert is_valid_name(name)


@pytest.mark.parametrize(
    "name",
    ["", "a-b", "a_b", "my.plugin", "Stockout", "9lives", "a" * 57, "a\n", " a", "ä", "aä", "a٣", "a/b"],
)
def test_invalid_names(name: str) -> None:
    assert not is_valid_name(name)


@pytest.mark.parametrize(
    ("name", "form"),
    [
        ("my-plugin", "myplugin"),
        ("My_Plugin", "myplugin"),
        (" my plugin\n", "my plugin"),
        ("my.plugin", "my.plugin"),
        ("--__", ""),
    ],
)
def test_normalize_name(name: str, form: str) -> None:
    assert normalize_name(name) == form


@pytest.mark.parametrize(
    ("name", "built_in"),
    [
        ("hermesotel", "hermes_otel"),
        ("sessionstore", "session_store"),
        ("sessionotelbridge", "session_otel_bridge"),
        ("toolcallaudit", "tool_call_audit"),
        ("incidentcontext", "incident_context"),
        ("bootstraponboarding", "bootstrap_onboarding"),
        ("Session-Store", "session_store"),
        ("legacyslashcommands", None),
        ("agentroster", None),
        ("session.store", None),
    ],
)
def test_built_in_name_collisions(name: str, built_in: str | None) -> None:
    assert find_built_in(name) == built_in
    assert len(BUILT_IN_PLUGINS) == 6


@pytest.mark.parametrize(
    ("name", "volume"),
    [
        ("myplugin", "plugin-myplugin"),
        ("a" * 56, "plugin-" + "a" * 56),
        # The suffix is the start of the name's SHA-256.
        ("a" * 57, "plugin-" + "a" * 47 + "-f13b2d72"),
        ("a" * 200, "plugin-" + "a" * 47 + "-c2a908d9"),
    ],
)
def test_volume_name_is_at_most_63_characters(name: str, volume: str) -> None:
    assert volume_name(name) == volume
    assert len(volume) <= 63
