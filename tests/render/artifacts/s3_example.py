"""Serve the plugin of the example from S3."""

from __future__ import annotations

import io
import zipfile
from pathlib import Path

from tests.render.artifacts.conftest import S3Server
from tests.running import EXAMPLE, copy_example

KEY = "plugins/repository-practices.zip"
VERSION = "3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY"


def plugin(marker: bytes = b"") -> bytes:
    """Zip the example's vendored plugin, appending `marker` to each SKILL.md."""
    [content] = (EXAMPLE / ".kagent/artifacts").glob("sha256-*")
    written = io.BytesIO()
    with zipfile.ZipFile(written, "w", zipfile.ZIP_DEFLATED) as archive:
        for path in sorted(path for path in content.rglob("*") if path.is_file()):
            name = path.relative_to(content).as_posix()
            archive.writestr(name, path.read_bytes() + (marker if name.endswith("SKILL.md") else b""))
    return written.getvalue()


def fetched_example(target: Path, server: S3Server, version: str) -> Path:
    """Copy the example without its vendored store and point it at `version` on `server`."""
    root = copy_example(target, rendered=False)
    for path in sorted((root / ".kagent").rglob("*"), reverse=True):
        path.rmdir() if path.is_dir() else path.unlink()
    config, coordinator = root / "kagent-render.yaml", root / "agents/incident-coordinator.yaml"
    config.write_text(
        config.read_text().replace("    s3:\n", f"    s3:\n      endpoint: {server.endpoint}\n")
    )
    coordinator.write_text(coordinator.read_text().replace(VERSION, f'"{version}"'))
    return root
