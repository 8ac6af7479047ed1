"""ActorTemplates for `ate.dev/v1alpha1` pass the upstream CRD's validation and need no defaulting."""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from hypothesis import given, settings

from kagent_render.compiler.targets.committed import read_template
from tests.cached import cache_example_plugin
from tests.oracle_crd import CrdOracle
from tests.properties import manifests as make
from tests.properties.repositories import JUNE_CONFIG, one_file_each, render, repositories, write
from tests.render.compiler.targets.substrate_rules import check_limits
from tests.running import JUNE_EXAMPLE, RENDERED_TEMPLATES_DIR, copy_example
from tests.sample_manifests import build_manifest

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from tests.properties.manifests import Manifest


pytestmark = pytest.mark.oracle


@pytest.fixture(scope="module")
def oracle() -> Iterator[CrdOracle]:
    with CrdOracle() as running:
        yield running


def render_example(directory: Path) -> dict[str, bytes]:
    cache_example_plugin()
    return render(copy_example(directory / "example", rendered=False, example=JUNE_EXAMPLE))


def render_objects(directory: Path, objects: list[Manifest]) -> dict[str, bytes]:
    return render(write(directory, one_file_each(objects), JUNE_CONFIG))


def actor_templates(output: Mapping[str, bytes]) -> list[dict[str, Any]]:
    return [
        yaml.load(content, yaml.CSafeLoader) for path, content in output.items() if "/actortemplates/" in path
    ]


def assert_all_stored_as_written(oracle: CrdOracle, output: Mapping[str, bytes], minimum: int = 1) -> None:
    found = actor_templates(output)
    assert len(found) >= minimum
    for manifest in found:
        assert_stored_as_written(oracle, manifest)


def assert_stored_as_written(oracle: CrdOracle, manifest: dict[str, Any]) -> None:
    verdict = oracle.validate("ate.dev_actortemplates.yaml", "v1alpha1", manifest)
    assert not verdict.refused, (manifest, verdict)
    assert verdict.defaulted == manifest


def test_the_example(oracle: CrdOracle, tmp_path: Path) -> None:
    assert_all_stored_as_written(oracle, render_example(tmp_path), 4)


@settings(max_examples=8, derandomize=True, deadline=None, database=None)
@given(manifests=repositories(june=True))
def test_generated_repositories(oracle: CrdOracle, manifests: list[Manifest]) -> None:
    with tempfile.TemporaryDirectory() as directory:
        assert_all_stored_as_written(oracle, render_objects(Path(directory), manifests))


@pytest.mark.parametrize("version", ["v1alpha2", "v1alpha3"])
def test_every_provider(oracle: CrdOracle, tmp_path: Path, version: str) -> None:
    objects = [make.harness(version, "runtime", env=make.JUNE_ENV), *make.supporting(june=True)]
    for provider in make.providers():
        name = provider.lower()
        objects.append(make.model(version, provider, name))
        objects.append(make.template(version, name, ["runtime"], modelConfig={"name": name}))
    output = render_objects(tmp_path, objects)
    assert_all_stored_as_written(oracle, output, len(make.providers()))
    assert len(make.PROVIDERS) == 10


def test_servers_of_every_shape(oracle: CrdOracle, tmp_path: Path) -> None:
    servers = [
        make.server("v1alpha2", "events", protocol="SSE", sseReadTimeout="1m30s"),
        make.server("v1alpha2", "headers", headersFrom=make.HEADERS, timeout="5s"),
        make.server("v1alpha2", "tls", tls={"disableVerify": True}, terminateOnClose=False),
        build_manifest(
            "kagent.dev/v1alpha1", "MCPServer", "deployed", spec={"deployment": {"image": "x", "port": 3001}}
        ),
    ]
    names = [manifest["metadata"]["name"] for manifest in servers]
    tools = [
        make.mcp(name, f"run_{name}", kind=manifest["kind"])
        for name, manifest in zip(names, servers, strict=True)
    ]
    objects = [
        make.harness("v1alpha2", "runtime"),
        make.model("v1alpha2", "OpenAI"),
        make.template("v1alpha2", "agent", ["runtime"], tools=tools),
    ]
    assert_all_stored_as_written(
        oracle, render_objects(tmp_path, [*objects, *servers, *make.supporting(june=True)])
    )


@pytest.mark.parametrize("version", ["v1alpha2", "v1alpha3"])
def test_dedicated_boundaries_below_shared_ones(oracle: CrdOracle, tmp_path: Path, version: str) -> None:
    def agent(name: str, *tools: dict[str, Any]) -> Manifest:
        return make.template(version, name, ["runtime"], tools=[*tools], systemPrompt="A ${VARIABLE}.")

    objects = [
        make.harness(version, "runtime", env=make.JUNE_ENV),
        make.model(version, "Bedrock"),
        agent("lead", make.agent("desk", "desk"), make.agent("Audit_1", "leaf", "Dedicated")),
        agent("desk", make.agent("critic", "critic", "Dedicated")),
        agent("critic", make.agent("inner", "leaf", "Shared")),
        agent("leaf"),
        *make.supporting(june=True),
    ]
    output = render_objects(tmp_path, objects)
    boundaries = [path for path in output if "/lead/actortemplates/" in path]
    assert len(boundaries) == 3
    assert_all_stored_as_written(oracle, output, 7)


def saved_templates(api_version: str) -> list[Any]:
    """Return the manifests that the unit tests rendered with an API version."""
    assert RENDERED_TEMPLATES_DIR is not None
    found = (
        yaml.load(file.read_bytes(), yaml.CSafeLoader)
        for file in sorted(RENDERED_TEMPLATES_DIR.glob("*.yaml"))
    )
    return [manifest for manifest in found if manifest["apiVersion"] == api_version]


after_unit_tests = pytest.mark.skipif(
    RENDERED_TEMPLATES_DIR is None or not RENDERED_TEMPLATES_DIR.exists(),
    reason="run `make test` before `make test-integration`",
)


@after_unit_tests
def test_custom_resources_rendered_by_unit_tests_are_valid(oracle: CrdOracle) -> None:
    templates = saved_templates("ate.dev/v1alpha1")
    assert len(templates) > 100
    for manifest in templates:
        assert_stored_as_written(oracle, manifest)


@after_unit_tests
def test_ateapi_templates_rendered_by_unit_tests_are_valid() -> None:
    templates = saved_templates("render.kagent.dev/v1alpha1")
    assert len(templates) > 200
    for manifest in templates:
        assert not list(check_limits(read_template(manifest["spec"])))


INVALID_EDITS: dict[str, Callable[[dict[str, Any]], object]] = {
    "a required field is missing": lambda spec: spec.pop("pauseImage"),
    "a field of another API version": lambda spec: spec.update(timeoutSeconds=1),
    "an image without a digest": lambda spec: spec["containers"][0].update(image="unpinned:latest"),
    "a default that is not written out": lambda spec: spec.pop("sandboxClass"),
}


@pytest.mark.parametrize("break_spec", INVALID_EDITS.values(), ids=INVALID_EDITS)
def test_oracle_detects_an_invalid_template(
    oracle: CrdOracle, tmp_path: Path, break_spec: Callable[[dict[str, Any]], object]
) -> None:
    manifest = actor_templates(render_example(tmp_path))[0]
    break_spec(manifest["spec"])
    verdict = oracle.validate("ate.dev_actortemplates.yaml", "v1alpha1", manifest)
    assert verdict.refused or verdict.defaulted != manifest
