"""The timed process of the `git` benchmark. It imports only the fetcher, and no other benchmark code.

`python -m bench.fetch_plugins FILE` fetches the plugins that a JSON file lists as URL and commit pairs.
"""

from __future__ import annotations

import atexit
import gc
import json
import sys
from pathlib import Path

JOBS = 8
FILES = 10


def main() -> int:
    """Fetch the listed plugins and return 1 if any is incomplete."""
    # Configure the garbage collector before the imports, as `kagent_render.cli.main` does.
    gc.set_threshold(500_000, 2, 20)
    atexit.register(gc.freeze)
    from kagent_render.artifacts.fetch import FetchOptions, resolve_sources
    from kagent_render.artifacts.git import GitFetcher
    from kagent_render.manifests.hub import ArtifactSource, GitSource
    from kagent_render.manifests.packages.package import Package

    class EmptyStore:
        def get(self, source: ArtifactSource) -> Package | None:  # noqa: ARG002
            return None

    origins = [GitSource(url, commit) for url, commit in json.loads(Path(sys.argv[1]).read_text())]
    options = FetchOptions(EmptyStore(), {GitSource: GitFetcher()}, jobs=JOBS)
    outcomes = resolve_sources([ArtifactSource(origin, "") for origin in origins], options)
    complete = [isinstance(found, Package) and len(found.files) == FILES for found in outcomes.values()]
    return 0 if all(complete) else 1


if __name__ == "__main__":
    raise SystemExit(main())
