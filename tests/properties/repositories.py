"""Generate, write and render repositories for the property tests."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final

import yaml
from hypothesis import strategies as st

from kagent_render.manifests.config import S3Config
from kagent_render.manifests.source_identity import parse_identity
from tests.cached import EXAMPLE_PLUGIN, cache_package, read_package
from tests.properties import manifests as make
from tests.running import Run, run, tree

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from pathlib import Path

    from tests.properties.manifests import Manifest

    Files = Mapping[str, bytes]

CONFIG: Final[dict[str, Any]] = {
    "apiVersion": "render.kagent.dev/v1alpha1",
    "kind": "RenderConfig",
    "spec": {
        "target": "ateapi/v1",
        "substrate": {
            "workerPool": "pool",
            "snapshotLocation": "s3://snapshots/team",
        },
        "artifacts": {"s3": {"region": "eu-central-1"}},
    },
}


def to_yaml(manifests: Iterable[Manifest]) -> bytes:
    """Serialize manifests as one block-style YAML stream."""
    return yaml.dump_all(manifests, Dumper=yaml.CSafeDumper, sort_keys=False, allow_unicode=True).encode()


def one_file_each(manifests: Sequence[Manifest]) -> dict[str, bytes]:
    """Put each manifest in a separate file."""
    return {
        f"{m['metadata']['namespace']}/{m['kind']}-{m['metadata']['name']}.yaml": to_yaml([m])
        for m in manifests
    }


def write(directory: Path, files: Files, config: Mapping[str, Any] = CONFIG) -> Path:
    """Replace a project's sources with `files` and cache the example plugin."""
    for path in source_paths(directory):
        path.unlink()
    for name, content in {"kagent-render.yaml": to_yaml([dict(config)]), **files}.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)
    defaults = S3Config(**config["spec"].get("artifacts", {}).get("s3", {}))
    for location in ({**make.S3_OBJECT, "endpoint": make.S3_ENDPOINT}, make.S3_OBJECT):
        cache_package(parse_identity({"s3": location}), read_package(EXAMPLE_PLUGIN), defaults)
    return directory


def source_paths(directory: Path) -> list[Path]:
    """Return the paths of a project's source files."""
    kept = {"rendered", ".git", ".kagent"}
    return [
        path
        for path in directory.rglob("*")
        if path.is_file() and path.relative_to(directory).parts[0] not in kept
    ]


def render(directory: Path, *flags: str, stdin: bytes | None = None) -> dict[str, bytes]:
    """Render a valid project and return all output files."""
    result = run("render", "--offline", "--allow-empty", *flags, cwd=directory, stdin=stdin)
    assert result.status == 0, result.err
    return tree(directory / "rendered")


def check(directory: Path, *flags: str) -> Run:
    """Run `check --offline`."""
    return run("check", "--offline", *flags, cwd=directory)


def pair_of(path: str) -> tuple[str, ...] | None:
    """Return the pair that an output path belongs to, if any."""
    parts = path.split("/")
    return tuple(parts[:3]) if len(parts) > 3 else None


PROMPTS: Final[tuple[dict[str, Any], ...]] = (
    {"systemPrompt": "Do one thing."},
    {"systemPrompt": "  Two lines,\n\tindented: ${A}\n"},
    {"systemPrompt": "{{ not a template }} – äöü 漢字 \u2028 'quoted' \"twice\"\r\n"},
    {"systemPromptFrom": {"name": "texts", "key": "prompt"}},
    {
        "systemPrompt": 'You are {{ .AgentTemplateName }}. {{ include "r/rules" }} {{ len .ToolNames }}',
        "promptTemplate": {"dataSources": [{"name": "texts", "alias": "r"}]},
    },
    {},
)


@st.composite
def namespaces(draw: Callable[..., Any], namespace: str = "team") -> list[Manifest]:
    """Generate a valid namespace in which every template pairs with every Harness."""
    is_v1 = draw(st.booleans())
    names = ["runtime"] if is_v1 else draw(st.sampled_from([["runtime"], ["runtime", "other.runtime"]]))
    env = draw(st.lists(st.sampled_from(make.ENV), unique_by=lambda entry: entry["name"]))
    provider = draw(st.sampled_from(make.providers()))
    models = [make.model(provider, name, namespace) for name in ("model", "model-b")]
    servers = [
        make.server("plain", namespace),
        make.server("events", namespace, protocol="SSE", sseReadTimeout="1m30s"),
        make.server("headers", namespace, headersFrom=make.HEADERS, timeout="5s"),
    ]
    templates = draw(_templates(names, namespace))
    found = [make.harness(name, namespace, env) for name in names]
    found += [*models, *servers, *templates, *make.supporting(namespace)]
    return make.to_kagent_v1(found) if is_v1 else found


@st.composite
def _templates(draw: Callable[..., Any], harnesses: list[str], namespace: str) -> list[Manifest]:
    """Generate up to four templates without cycles or nested Shared bindings."""
    count = draw(st.integers(1, 4))
    templates: list[Manifest] = []
    has_shared_child: dict[int, bool] = {}
    for number in reversed(range(count)):
        later = list(range(number + 1, count))
        targets = draw(st.lists(st.sampled_from(later), unique=True, max_size=2)) if later else []
        tools, shares = [], False
        for target in targets:
            isolations = ["Dedicated"] if has_shared_child[target] else ["Dedicated", "Shared", None]
            isolation = draw(st.sampled_from(isolations))
            shares |= isolation != "Dedicated"
            tools.append(make.agent(f"ask-{number}-{target}", f"agent-{target}", isolation))
        has_shared_child[number] = shares
        spec = draw(_behaviour())
        spec["tools"] = [*spec["tools"], *tools]
        templates.append(make.template(f"agent-{number}", harnesses, namespace, **spec))
    return templates


@st.composite
def _behaviour(draw: Callable[..., Any]) -> dict[str, Any]:
    spec: dict[str, Any] = {**draw(st.sampled_from(PROMPTS))}
    spec["modelConfig"] = {"name": draw(st.sampled_from(["model", "model-b"]))}
    if draw(st.booleans()):
        spec["description"] = draw(st.sampled_from(["An agent.", "", "no: 'plain' – text\n"]))
    bindings = (make.mcp("plain", "b", "a"), make.mcp("events", "watch"), make.mcp("headers", "whoami"))
    spec["tools"] = draw(st.lists(st.sampled_from(bindings), unique_by=json.dumps, max_size=2))
    if draw(st.integers(0, 3)) == 0:
        spec["plugins"] = [make.plugin()]
    return spec


@st.composite
def repositories(draw: Callable[..., Any]) -> list[Manifest]:
    """Generate the manifests of one or two namespaces."""
    count = draw(st.sampled_from([1, 1, 2]))
    return [one for name in ["team", "other"][:count] for one in draw(namespaces(name))]
