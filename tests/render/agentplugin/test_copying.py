"""Test what is reported about a plugin that an init container copies out of its image."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from kagent_render.agentplugin.checks import check_images
from kagent_render.agentplugin.compile import compile_agent
from kagent_render.agentplugin.contents import withhold_text
from kagent_render.agentplugin.copying import check_copied_code
from kagent_render.agentplugin.model import PluginImage
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION
from tests.render.agentplugin.agents import DIGEST, agent, plugin
from tests.render.agentplugin.copies import Layer, pin_image

REFERENCE = f"registry.example.com/freeze@{DIGEST}"
PLUGIN = plugin("freeze", image=REFERENCE)
BASE = {"bin/sh": b"\0", "lib/libc.so": b"\0", "usr/lib/python3/os.py": b""}
CODE = {"plugin.yaml": b"name: freeze\n", "__init__.py": b""}
PACKED = {f"files/{name}": data for name, data in CODE.items()}
LARGE = b"#" * 3_000_000
ERROR = [("PluginNotLoadable", "error", "spec.image")]
NOTE = [("PluginNotLoadable", "info", "spec.image")]


def check(image: PluginImage, annotation: str | None = None, **settings: Any) -> list[Any]:
    config = RenderConfig(PLUGIN.document, **settings)
    compiled = compile_agent(
        agent(annotations={IMAGE_VOLUMES_ANNOTATION: annotation} if annotation else {}),
        [PLUGIN],
        config.kube_version,
        {REFERENCE: image},
        init_containers=bool(config.plugin_init_containers),
        for_operator=config.deploys_plugins,
    )
    found = [*check_copied_code(compiled, config), *check_images(compiled, {}, {}, ())]
    return [(problem.reason.value, problem.severity.value, problem.field) for problem in found]


@pytest.mark.parametrize(
    ("files", "for_operator", "for_kustomize"),
    [
        pytest.param(CODE, [], [], id="ordinary"),
        pytest.param(CODE | {"files/reply.txt": b""}, ERROR, ERROR, id="data in files"),
        pytest.param(CODE | {"files/reply.md": LARGE}, ERROR, ERROR, id="unlisted data in files"),
        pytest.param(CODE | {"files/__init__.py": b""}, ERROR, ERROR, id="package called files"),
        pytest.param(CODE | PACKED, [], [], id="in both places"),
        pytest.param(CODE | {"files": b"a list\n"}, [], [], id="file called files"),
        pytest.param(CODE | {"library.py": b""}, ERROR, [], id="module"),
        pytest.param(CODE | {"libraries/books.json": b""}, ERROR, [], id="directory"),
        pytest.param(CODE | {"lib/api.py": b""}, ERROR, ERROR, id="package called lib"),
        pytest.param(CODE | {"lib/api.py": LARGE}, ERROR, ERROR, id="unlisted package called lib"),
        pytest.param(CODE | {"bin/sync.py": b""}, ERROR, ERROR, id="script in a system directory"),
        pytest.param(CODE | {"tools/library.py": b""}, [], [], id="below the top"),
        pytest.param(CODE | {"etc/hosts": b"", "lib32/ld.so": b"\0", ".env": b""}, [], [], id="no code"),
    ],
)
def test_copied_plugin_must_keep_its_code(files: Layer, for_operator: Any, for_kustomize: Any) -> None:
    image = pin_image(REFERENCE, BASE, files)
    for copied in (image, withhold_text(image)):
        assert check(copied, plugin_init_containers=True) == for_operator
        assert check(copied, plugin_init_containers=True, plugin_target="kustomize") == for_kustomize


@pytest.mark.parametrize(
    ("annotation", "settings", "expected"),
    [
        (None, {"kube_version": "1.33"}, ERROR),
        (None, {"kube_version": "1.33", "plugin_init_containers": False}, ERROR),
        ("false", {"kube_version": "1.35"}, ERROR),
        (None, {"kube_version": "1.35"}, NOTE),
        (None, {}, NOTE),
        ("true", {"kube_version": "1.33"}, []),
        (None, {"kube_version": "1.35", "plugin_init_containers": False}, []),
        (None, {"kube_version": "1.35", "plugin_target": "kustomize"}, []),
    ],
)
def test_loss_is_an_error_only_if_the_plugin_is_copied(
    annotation: str | None, settings: dict[str, Any], expected: Any
) -> None:
    assert check(pin_image(REFERENCE, BASE, CODE | {"lib/api.py": b""}), annotation, **settings) == expected


def test_plugin_in_files_works_only_if_it_is_copied() -> None:
    image = replace(pin_image(REFERENCE, BASE, PACKED), problems=("ManifestMissing", "ModuleMissing"))
    assert check(image, plugin_init_containers=True) == []
    assert check(image, plugin_init_containers=False) == [("PluginImageMismatch", "warning", "spec.image")]


def test_copied_image_without_a_plugin_is_reported() -> None:
    image = replace(pin_image(REFERENCE, BASE, {"notes.txt": b""}), problems=("ManifestMissing",))
    assert check(image, plugin_init_containers=True) == [("PluginImageMismatch", "warning", "spec.image")]
