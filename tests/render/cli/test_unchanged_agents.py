"""`render` lists only the changed agents of a large project."""

from __future__ import annotations

from pathlib import Path

from tests.render.shop import Shop


def test_unchanged_agents_are_counted(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    for number in range(7):
        inline = dict(shop.inline)
        shop.add("Agent", f"porter-{number}", template={"inline": inline}, harnessRef={"name": "runtime"})
    shop.lock()
    shop.inline["systemPrompt"] = "Apologize."
    printed = shop.run("render").err
    assert ("shop/clerk" in printed, "porter" in printed) == (True, False)
    assert "7 agents unchanged" in printed
    assert "shop/porter-0" in shop.run("render", "--verbose").err
