"""Download Mermaid for the browser tests."""

from __future__ import annotations

import base64
import fcntl
import hashlib
import subprocess
import tarfile

from tests.support import BUILD_ENVIRONMENT, INSTALLED, find_program, skip_or_fail

MERMAID = "11.12.1"
_INTEGRITY = "UlIZrRariB11TY1RtTgUWp65tphtBv4CSq7vyS2ZZ2TgoMjs2nloq+wFqxiwcxlhHUvs7DPGgMjs2aeQxz5h9g=="
_MEMBER = "package/dist/mermaid.min.js"


def mermaid_library() -> str:
    """Return Mermaid's source, downloading it with npm once and verifying its checksum."""
    npm = find_program("npm")
    directory = INSTALLED / f"kagent-mermaid-{MERMAID}"
    directory.mkdir(parents=True, exist_ok=True)
    package = directory / f"mermaid-{MERMAID}.tgz"
    with open(directory / "lock", "w") as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        if not package.exists():
            command = [npm, "pack", f"mermaid@{MERMAID}"]
            result = subprocess.run(
                command, cwd=directory, env=BUILD_ENVIRONMENT, capture_output=True, text=True, timeout=300
            )
            if result.returncode:
                skip_or_fail(f"npm could not get Mermaid: {result.stderr[-2000:]}")
    digest = base64.b64encode(hashlib.sha512(package.read_bytes()).digest()).decode()
    assert digest == _INTEGRITY
    with tarfile.open(package) as archive:
        member = archive.extractfile(_MEMBER)
        assert member is not None
        return member.read().decode()
