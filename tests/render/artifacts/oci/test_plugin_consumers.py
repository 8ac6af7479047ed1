"""Compare what we say about a plugin with what real builders, containerd and Hermes do with it."""

from __future__ import annotations

import json
import os
import random
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kagent_render.agentplugin.contents import read_contents
from kagent_render.agentplugin.model import ImageOutcome, PluginImage, PullFailure
from kagent_render.agentplugin.registry import resolve_images
from kagent_render.artifacts.fetch import FetchOptions
from kagent_render.artifacts.oci.fetcher import OciFetcher
from kagent_render.manifests.config import OciConfig
from kagent_render.manifests.hub import OciSource
from tests.git_repositories import commit_all
from tests.render.agentplugin.crafted import (
    NOT_PLAIN,
    PLAIN,
    ROOT,
    directory,
    extended,
    file,
    link,
    long_name,
    store_image,
)
from tests.render.agentplugin.platform import config_data
from tests.render.artifacts.oci.containerd import Containerd, running_containerd
from tests.render.artifacts.oci.documents import CONFIG, Library
from tests.render.artifacts.oci.plugin_images import BUSYBOX, push_busybox
from tests.render.artifacts.oci.registry import Buildah, RegistryServer
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY, TESTS, find_program
from tests.venvs import venv_install

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("fresh_cache")]

OUTPUT = "rendered/kubeagents-system/_agentplugins/platform-agent"
GENERATED_IMAGES = 400 if os.environ.get("KAGENT_TEST_LONG") else 40


@pytest.fixture(scope="module")
def containerd() -> Iterator[Containerd]:
    with running_containerd() as running:
        yield running


class Example:
    """The example's project, with only the plugin whose source it has."""

    def __init__(self, root: Path, server: RegistryServer, buildah: Buildah) -> None:
        push_busybox(server)
        host = server.host
        self.base = f"{host}/{BUSYBOX}"
        others = shutil.ignore_patterns("rendered", "pubsub*", "stockout*")
        self.root = shutil.copytree(REPOSITORY / "examples/plugins", root, ignore=others)
        self.source, self.image, self._buildah = root / "runbooks", f"{host}/runbooks:v1", buildah
        placeholder = f"registry.example.com/plugins/runbooks:1.4.0@sha256:{'1' * 64}"
        edit(root / "plugins/runbooks.yaml", placeholder, self.image)
        edit(
            root / "kagent-render.yaml", "spec:\n", f"spec:\n  artifacts: {{oci: {{insecure: ['{host}']}}}}\n"
        )

    def publish(self, builder: str = "buildah") -> None:
        if builder == "buildah":
            self._buildah("pull", self._buildah.policy, "--tls-verify=false", self.base)
            self._buildah("tag", self.base, f"docker.io/{BUSYBOX}")
            flags = "--pull-never", "--platform=linux/amd64", "--tag=runbooks"
            self._buildah("build", self._buildah.policy, *flags, str(self.source))
            self._buildah.push("runbooks", self.image)
        else:
            layer = self.root.with_name("layer.tar")
            subprocess.run(["tar", "--mode=a+rX", "-cf", layer, "."], cwd=self.source, check=True)
            crane = find_program("crane")
            subprocess.run([crane, "append", "-b", self.base, "-f", layer, "-t", self.image], check=True)


@pytest.fixture
def example(tmp_path: Path, registry_server: RegistryServer, buildah: Buildah) -> Example:
    return Example(tmp_path / "project", registry_server, buildah)


def read_copy(copy: bytes) -> dict[str, bytes]:
    package = read_contents(copy)
    assert package is not None
    return {name: entry.data for name, entry in package.files.items()}


def read_mount(root: Path) -> dict[str, bytes]:
    files = {}
    for path in root.rglob("*"):
        if path.is_symlink():
            files[f"{path.relative_to(root)} -> {path.readlink()}"] = b""
        elif not path.is_dir():
            files[str(path.relative_to(root))] = path.read_bytes()
    return files


@pytest.mark.parametrize("builder", ["buildah", "crane"])
def test_upgrade_of_the_example_passes_and_is_what_runs(
    example: Example, containerd: Containerd, builder: str
) -> None:
    example.publish(builder)
    assert run("render", "--strict", cwd=example.root).status == 0
    commit_all(example.root)
    edit(example.source / "tools.py", "image exists", "tag exists")
    example.publish(builder)
    assert run("render", "--update-images", cwd=example.root).status == 0
    review = run("diff", "--fail-on=risk", "--output=markdown", "HEAD", cwd=example.root)
    assert (review.status, "tag exists" in review.out) == (0, True)
    copy = read_copy((example.root / OUTPUT / "contents/runbooks.yaml").read_bytes())
    del copy["/ (omitted: BaseImage)"]
    base = read_mount(containerd.unpack(example.base))
    assert base | copy == read_mount(containerd.unpack(example.image))


def generate_layer(chance: random.Random) -> bytes:
    names = ["a.py", "./b.py", "/c.py", "d", "d/a.py", "d//e", "d/e/a.py", "f/./a.py", "\xe9.py"]
    layer = b""
    for _ in range(chance.randint(1, 3)):
        name, other = chance.sample(names, 2)
        regular = file(name, b"%d\n" % chance.randrange(1000))
        marker = file(chance.choice([".wh.d", "d/.wh.a.py", "d/.wh..wh..opq"]))
        renamed = long_name(other) + regular, extended(path=other) + regular
        links = link(name, chance.choice(["d", "a.py"])), regular + link(other, name, b"1")
        layer += chance.choice([regular, directory(name), marker, *renamed, *links])
    return layer


def inspect(reference: str, server: RegistryServer) -> ImageOutcome:
    fetcher = OciFetcher(OciConfig(insecure=(server.host,)), anonymous=True)
    return resolve_images([reference], {}, FetchOptions({OciSource: fetcher}))[reference]


def test_each_copy_is_what_containerd_mounts_or_is_marked(
    containerd: Containerd, registry_server: RegistryServer
) -> None:
    chance, compared = random.Random(0), 0
    generated = [[generate_layer(chance), generate_layer(chance)] for _ in range(GENERATED_IMAGES)]
    crafted = [layers for _, layers in NOT_PLAIN.values()]
    for layers in (*PLAIN.values(), *crafted, *generated):
        library = Library()
        reference = registry_server.source(library, store_image(library, *layers), "generated").reference
        image = inspect(reference, registry_server)
        assert isinstance(image, PluginImage)
        if image.is_plain:
            assert read_copy(image.copy) == read_mount(containerd.unpack(reference))
            compared += 1
    assert compared >= len(PLAIN) + GENERATED_IMAGES // 8  # Marking every image must not pass.


def test_containerd_also_refuses_an_image_without_diff_ids(
    containerd: Containerd, registry_server: RegistryServer
) -> None:
    library = Library()
    config = library.blob(b'{"os": "linux", "architecture": "amd64"}', CONFIG)
    reference = registry_server.source(library, store_image(library, ROOT, config=config), "bare").reference
    assert isinstance(inspect(reference, registry_server), PullFailure)
    with pytest.raises(subprocess.CalledProcessError, match="pull"):
        containerd.unpack(reference)


CALL_TOOL = """
from hermes_cli.config import load_config
from hermes_cli.plugins import discover_plugins
from hermes_cli.tools_config import _get_platform_tools
from tools.registry import registry

discover_plugins()
print("offered by the API:", "runbooks" in _get_platform_tools(load_config(), "api_server"))
print(registry.dispatch("find_runbook", {"alert": "ImagePullBackOff"}))
"""


@pytest.mark.long
def test_hermes_loads_the_example_only_under_its_own_name(
    example: Example, containerd: Containerd, tmp_path: Path
) -> None:
    python = venv_install(TESTS / "oracles/hermes", "Hermes")
    edit(example.root / "kagent-render.yaml", "pluginTarget: operator", "pluginTarget: kustomize")
    edit(example.root / "plugins/runbooks.yaml", "api_server:", "cli:")
    example.publish()
    assert run("render", cwd=example.root).status == 0
    config = config_data(example.root, OUTPUT)["profile-default.overlay.yaml"]

    def call_tool(home: Path) -> str:
        shutil.copytree(containerd.unpack(example.image), home / "plugins/runbooks")
        (home / "config.yaml").write_text(json.dumps(config))
        environment = {"HOME": str(home), "HERMES_HOME": str(home)}
        return subprocess.check_output([python, "-c", CALL_TOOL], env=environment, cwd=home, text=True)

    answer = call_tool(tmp_path / "named")
    assert "Check that the image exists." in answer
    assert "offered by the API: True" in answer  # `platform_toolsets` lists it only for `cli`.

    edit(example.source / "plugin.yaml", "name: runbooks", "name: run-books")
    example.publish()
    assert "Unknown tool" in call_tool(tmp_path / "misnamed")
    (error,) = run("render", "--update-images", "-o", "json", cwd=example.root).errors
    assert error["reason"] == "PluginNotLoadable"
