"""Pin the newest Helm 4 for the renderer's image, by rewriting `images/helm.sha256`.

The `locks` workflow runs this every week. Renovate cannot do it, because Helm publishes its archives and
their checksums on a server of its own. Helm's installer, `scripts/get-helm-4`, reads the same addresses.
"""

import re
from pathlib import Path
from urllib.request import urlopen

SERVER = "https://get.helm.sh"
CHECKSUMS = Path(__file__).parents[1] / "images/helm.sha256"
ARCHITECTURES = ("amd64", "arm64")


def list_checksums(server: str) -> str:
    """Return the checksums of the newest release's archives, in the format of `sha256sum`."""
    version = _download(f"{server}/helm4-latest-version", r"v4\.\d+\.\d+")
    lines = []
    for architecture in ARCHITECTURES:
        archive = f"helm-{version}-linux-{architecture}.tar.gz"
        checksum = _download(f"{server}/{archive}.sha256", r"[0-9a-f]{64}")
        lines.append(f"{checksum}  {archive}\n")
    return "".join(lines)


def _download(url: str, pattern: str) -> str:
    with urlopen(url, timeout=60) as response:
        text: str = response.read().decode().strip()
    # The Containerfile puts the archive's name into a command.
    if not re.fullmatch(pattern, text):
        raise SystemExit(f"error: the text at {url} does not match {pattern}")
    return text


if __name__ == "__main__":
    CHECKSUMS.write_text(list_checksums(SERVER))
