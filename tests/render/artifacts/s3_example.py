"""Serve the plugin of the example from S3."""

from __future__ import annotations

import io
import zipfile
from pathlib import Path

from tests.cached import EXAMPLE_PLUGIN
from tests.render.artifacts.conftest import S3Server
from tests.running import copy_example

KEY = "plugins/repository-practices.zip"
VERSION = "3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY"


def plugin(marker: bytes = b"") -> bytes:
    """Zip the example's plugin, appending `marker` to each SKILL.md."""
    written = io.BytesIO()
    with zipfile.ZipFile(written, "w", zipfile.ZIP_DEFLATED) as archive:
        for path in sorted(path for path in EXAMPLE_PLUGIN.rglob("*") if path.is_file()):
            name = path.relative_to(EXAMPLE_PLUGIN).as_posix()
            archive.writestr(name, path.read_bytes() + (marker if name.endswith("SKILL.md") else b""))
    return written.getvalue()


def fetched_example(target: Path, server: S3Server, version: str) -> Path:
    """Copy the example without its output and point it at `version` on `server`."""
    root = copy_example(target, rendered=False)
    config, coordinator = root / "kagent-render.yaml", root / "agents/incident-coordinator.yaml"
    config.write_text(
        config.read_text().replace("    s3:\n", f"    s3:\n      endpoint: {server.endpoint}\n")
    )
    coordinator.write_text(coordinator.read_text().replace(VERSION, f'"{version}"'))
    return root
