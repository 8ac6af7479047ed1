"""Our limits do not block an agent that kagent runs, and the gate stops what nobody could read."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from kagent_render.artifacts.archive.compression import Compression
from kagent_render.artifacts.archive.layers import Image, TarLayer
from kagent_render.artifacts.git import GitFetcher
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.net.limits import SizeLimits
from kagent_render.packages.errors import ArchiveError, PastLimitsError
from tests.render.artifacts.archive.archives import ordinary_tar
from tests.render.artifacts.oci.documents import TAR, Library, origin_at
from tests.render.artifacts.projects import SKILL
from tests.render.shop import KagentShop, Shop
from tests.servers import ScriptedServer, serving

pytestmark = pytest.mark.usefixtures("fresh_cache")

TRIAGE = {"skills/triage/SKILL.md": SKILL.format(name="triage").encode()}
CLAUDE_PLUGIN = {".claude-plugin/plugin.json": b'{"name": "ops"}', **TRIAGE}


@dataclass
class Registry:
    library: Library
    server: ScriptedServer

    def push(self, shop: Shop, files: dict[str, bytes], **layer: Any) -> str:
        """Publish an image, and return its reference. `layer` overrides its layer's descriptor."""
        shop.config["artifacts"] = {"oci": {"insecure": [self.server.host]}}
        blob = self.library.blob(ordinary_tar(files), f"{TAR}+gzip")
        return origin_at(self.server, self.library.image(blob | layer)).reference

    def use_skill(self, shop: Shop, files: dict[str, bytes], **layer: Any) -> None:
        source = {"oci": self.push(shop, files, **layer), "path": "skills/triage"}
        shop.inline["skills"] = [{"name": "triage", "source": source}]


@pytest.fixture
def registry() -> Iterator[Registry]:
    library = Library()
    with serving(library.answer) as server:
        yield Registry(library, server)


@pytest.fixture
def shop(tmp_path: Path) -> KagentShop:
    (tmp_path / "shop").mkdir()
    return KagentShop(tmp_path / "shop")


def test_files_outside_the_path_may_exceed_the_limits() -> None:
    limits = SizeLimits(content=1_000, archive=20_000)
    program = os.urandom(4_000) + bytes(100_000)
    layers = [TarLayer(ordinary_tar({"bin/tool": program, **TRIAGE}), Compression.GZIP)]
    image = Image(layers, limits, is_streamed=True)
    assert {path: file.data for path, file in image.read(["skills/triage"]).files.items()} == TRIAGE
    with pytest.raises(ArchiveError, match="more than"):
        image.read(["bin"])
    with pytest.raises(ArchiveError, match="more than"):
        Image(layers, SizeLimits(archive=6_000), is_streamed=True)


def test_large_artifact_is_locked_by_its_digest(shop: KagentShop, registry: Registry) -> None:
    registry.use_skill(shop, TRIAGE, size=1 << 30)
    assert shop.problems() == []
    assert shop.lock()["agents"]["/"]["skills"]["triage"]["unread"] == "too-large"
    requests = len(registry.server.requests)
    assert shop.run("check", "--offline").status == 0
    shop.commit()
    assert len(registry.server.requests) == requests

    shop.inline["systemPrompt"] = "Be brief."
    assert shop.rules() == []
    registry.use_skill(shop, TRIAGE, size=1 << 31)
    assert shop.rules() == ["unreviewed"]


def test_first_unread_artifact_of_an_agent_stops_the_gate(shop: KagentShop, registry: Registry) -> None:
    registry.use_skill(shop, TRIAGE)
    shop.commit()
    registry.use_skill(shop, TRIAGE, size=1 << 30)
    assert shop.rules() == ["unreviewed"]


def test_large_artifact_is_an_error_for_kagent_apply(tmp_path: Path, registry: Registry) -> None:
    shop = Shop(tmp_path)
    registry.use_skill(shop, TRIAGE, size=1 << 30)
    assert [reason for reason, _ in shop.errors()] == ["ArtifactTooLarge"]


@pytest.mark.parametrize(
    ("files", "layer", "reason"),
    [
        (TRIAGE, {"digest": f"sha256:{'0' * 64}"}, "ArtifactNotFound"),
        (TRIAGE | {"skills/triage/.git/config": b""}, {}, "ArtifactUnsafe"),
    ],
)
def test_other_failures_stay_errors(
    shop: KagentShop, registry: Registry, files: Any, layer: Any, reason: str
) -> None:
    registry.use_skill(shop, files, **layer)
    assert [found for found, _ in shop.errors()] == [reason]


def test_new_hook_of_a_claude_plugin_stops_the_gate(shop: KagentShop, registry: Registry) -> None:
    shop.use_engine("claude")
    plugin = {"source": {"oci": registry.push(shop, CLAUDE_PLUGIN)}, "skills": ["triage"]}
    shop.inline["plugins"] = [plugin]
    assert shop.problems() == []
    shop.commit()
    assert shop.run("check", "--offline", "--no-cache").status == 0
    plugin["source"] = {"oci": registry.push(shop, CLAUDE_PLUGIN | {"hooks/hooks.json": b"{}"})}
    assert shop.rules() == ["unreviewed"]


def test_only_claude_loads_its_format(shop: KagentShop, registry: Registry) -> None:
    shop.inline["plugins"] = [{"source": {"oci": registry.push(shop, CLAUDE_PLUGIN)}, "skills": ["triage"]}]
    assert shop.problems() == [("warning", "FieldIgnored", "spec.template.inline.plugins[0].skills[0]")]


def test_git_host_of_a_plugin_without_selected_skills_is_open(
    shop: KagentShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_arguments: object) -> None:
        raise PastLimitsError(Reason.ARTIFACT_TOO_LARGE, "the commit is too large")

    monkeypatch.setattr(GitFetcher, "fetch", refuse)
    shop.inline["plugins"] = [
        {"source": {"git": {"url": "https://git.example.com/a.git", "commit": "1" * 40}}}
    ]
    assert "https://git.example.com:443" in shop.sandbox()["reaches"]
