"""Replace a private file, such as a cache entry or a token, so that no reader sees half of it.

Files in a user's repository need protection from links too; see `pipeline/output/disk.py`.
"""

from __future__ import annotations

import os
import tempfile
from pathlib import Path


def replace_file(path: Path, data: bytes) -> None:
    """Atomically create or replace a file that only the current user can read. Raise OSError on failure."""
    descriptor, name = tempfile.mkstemp(prefix=".", suffix=".partial", dir=path.parent)
    temporary = Path(name)
    try:
        with open(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            os.fsync(descriptor)
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)
