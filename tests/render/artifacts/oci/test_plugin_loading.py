"""Test what the commands say about a plugin that would not load, or whose copy may not be what runs."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kagent_render.common.diagnostics.reasons import Reason
from tests.git_repositories import commit_all
from tests.render.agentplugin.crafted import (
    AMBIGUOUS_HEADERS,
    DECOY,
    MODULE,
    REAL,
    ROOT,
    directory,
    extended,
    file,
    store_image,
)
from tests.render.agentplugin.platform import OPERATOR_CONFIG, plugin, summarize_errors
from tests.render.artifacts.oci.documents import CONFIG, EMPTY, Json, Library, fetch_error, origin_at
from tests.running import Run, run
from tests.servers import serving

pytestmark = pytest.mark.usefixtures("fresh_cache")

FOLDED_KEY = "layer\u017f"  # Go takes this long s for an ordinary one.
MOUNTED = "  pluginInitContainers: false\n"

Publish = Callable[[Library], Json]
Render = Callable[[Publish], Run]


@pytest.fixture
def render(tmp_path: Path) -> Iterator[Render]:
    library = Library()
    with serving(library.answer) as server:
        insecure = f"  artifacts: {{oci: {{insecure: ['{server.host}']}}}}\n"
        (tmp_path / "kagent-render.yaml").write_text(OPERATOR_CONFIG + MOUNTED + insecure)

        def render_image(publish: Publish) -> Run:
            image = f"{server.host}/weather@{publish(library)['digest']}"
            (tmp_path / "weather.yaml").write_text(plugin("weather", image=image))
            return run("render", "-o", "json", cwd=tmp_path)

        yield render_image


def image(*layers: bytes, **members: object) -> Publish:
    return lambda library: store_image(library, *layers, **members)


def index(**layers: bytes) -> Publish:
    def publish(library: Library) -> Json:
        builds = []
        for name, layer in layers.items():
            builds.append(store_image(library, layer) | {"platform": {"os": "linux", "architecture": name}})
        return library.index(*builds)

    return publish


def configured(config: Json, media_type: str = CONFIG) -> Publish:
    data = json.dumps(config).encode()
    return lambda library: store_image(library, ROOT, config=library.blob(data, media_type))


def named(name: bytes) -> bytes:
    return file("plugin.yaml", b"name: " + name) + MODULE


NOT_LOADED, NOT_PULLED = "PluginNotLoadable", "ImagePullFailed"
REFUSED: dict[str, tuple[Publish, str, str]] = {
    "another name": (image(named(b"weather-tools")), NOT_LOADED, "`weather-tools`"),
    "name with a space": (image(named(b"My Weather")), NOT_LOADED, "`name`"),
    "built-in name": (image(named(b"tool_call_audit")), NOT_LOADED, "built-in"),
    "name in a huge file": (image(named(b"tool_call_audit\n" + b"#" * 300_000)), NOT_LOADED, "256 KiB"),
    "name on another platform": (index(amd64=ROOT, arm64=named(b"other")), NOT_LOADED, "platforms"),
    "name in a subdirectory": (image(file("src/plugin.yaml", b"name: my-tools")), NOT_LOADED, "`my-tools`"),
    "no name in a subdirectory": (image(file("src/plugin.yml")), NOT_LOADED, "`src`"),
    "name that an init container copies": (
        image(ROOT + file("files/plugin.yaml", b"name: tool_call_audit")),
        NOT_LOADED,
        "`tool_call_audit`",
    ),
    "private file": (index(amd64=ROOT, arm64=ROOT + file("lib/a.py", mode=0o640)), NOT_LOADED, "lib/a.py"),
    "private directory": (image(ROOT + REAL, directory("pkg", 0o744)), NOT_LOADED, "pkg/a.py"),
    "ORAS artifact": (configured({}, EMPTY), NOT_PULLED, "not a container image"),
    "no image layer": (
        lambda library: library.image(library.blob(b"a", "text/plain")),
        NOT_PULLED,
        "not a container image",
    ),
    "other layers": (configured({"rootfs": {"diff_ids": [f"sha256:{'a' * 64}"]}}), NOT_PULLED, "diff_ids"),
    "key of the configuration": (configured({"rootfs": {"Diff_IDs": []}}), NOT_PULLED, "Diff_IDs"),
    "key of the manifest": (image(ROOT, Layers=[]), NOT_PULLED, "`Layers`"),
    "no amd64": (index(arm64=ROOT), NOT_PULLED, "`linux/amd64` nodes"),
}


@pytest.mark.parametrize(("publish", "reason", "cause"), REFUSED.values(), ids=REFUSED)
def test_plugin_that_cannot_load_is_an_error(
    render: Render, publish: Publish, reason: str, cause: str
) -> None:
    done = render(publish)
    assert summarize_errors(done) == [(reason, "AgentPlugin/weather", "spec.image")]
    assert cause in done.errors[0]["message"]


@pytest.mark.parametrize(
    "publish",
    [
        image(file("weather/plugin.yaml")),
        image(file("files/plugin.yaml")),
        image(ROOT + file("example/plugin.yaml", b"name: other")),
        index(amd64=ROOT, arm64=file("plugin.yaml") + MODULE),
    ],
    ids=["subdirectory", "copied directory", "unused manifest", "name on one platform"],
)
def test_plugin_that_hermes_knows_by_its_name_is_accepted(render: Render, publish: Publish) -> None:
    assert render(publish).status == 0


def test_private_files_of_the_agent_or_the_base_image_are_accepted(render: Render) -> None:
    owned = (
        extended(uid="10000") + file("a.py", mode=0o400) + extended(gid="10000") + file("b.py", mode=0o640)
    )
    assert render(image(file("etc/shadow", mode=0o600), ROOT + owned + file(".env", mode=0o600))).status == 0


def test_image_that_is_not_plain_is_a_risk_and_never_verified(render: Render, tmp_path: Path) -> None:
    render(image(ROOT + REAL))
    commit_all(tmp_path)
    assert render(image(ROOT + REAL, DECOY)).status == 0
    review = run("diff", "--fail-on=risk", "--output=markdown", "HEAD", cwd=tmp_path)
    assert (review.status, "replaces a file" in review.out, "FROM busybox" in review.out) == (1, True, True)
    verified = run("verify", "--strict", cwd=tmp_path)
    assert verified.status == 0
    assert "1 pin not checked" in verified.out + verified.err

    commit_all(tmp_path)
    render(image(ROOT + DECOY))
    review = run("diff", "--fail-on=risk", "HEAD", cwd=tmp_path)
    assert review.status == 0, review.out


@pytest.mark.parametrize(
    "publish", [image(ROOT, **{FOLDED_KEY: []}), image(AMBIGUOUS_HEADERS["two long names"])]
)
def test_skill_that_go_reads_differently_is_refused(publish: Publish) -> None:
    library = Library()
    with serving(library.answer) as server:
        assert fetch_error(origin_at(server, publish(library)), server).reason is Reason.ARTIFACT_UNSAFE
