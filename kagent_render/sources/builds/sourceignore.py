"""Work out which files Flux leaves out when it copies a Git repository.

A `.sourceignore` file, or `spec.ignore` of a GitRepository, has patterns in the format of `.gitignore`:

    /*
    !/clusters/

Flux never sees an ignored file, so an agent in one is not deployed, and a kustomization that lists one fails.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable
from functools import cache, lru_cache
from typing import Final

from kagent_render.manifests.paths import parent_paths
from kagent_render.sources.files.checkout import Checkout, is_within

_FLUX_IGNORED_BY_DEFAULT: Final = """
    .github/ .circleci/ .travis.yml .gitlab-ci.yml appveyor.yml .drone.yml cloudbuild.yaml
    codeship-services.yml codeship-steps.yml .goreleaser.yml .sops.yaml .flux.yaml
    *.jpg *.jpeg *.gif *.png *.wmv *.flv *.tar.gz *.zip
"""
"""See https://fluxcd.io/flux/components/source/gitrepositories/#default-exclusions."""


def load_ignore_rules(checkout: Checkout, ignore: str) -> Callable[[str], bool]:
    """Return a function that tells whether Flux's ignore rules exclude a file from its builds.

    `ignore` is the GitRepository's `spec.ignore`.
    """
    # Order the rules by precedence: `spec.ignore` first, then each file before those in outer directories.
    files = [path for path in checkout.files("") if posixpath.basename(path) == ".sourceignore"]
    texts = [(posixpath.dirname(path), checkout.peek(path)) for path in sorted(files, key=len, reverse=True)]
    rules = []
    for directory, text in (("", ignore.encode()), *texts):
        lines = [line.strip() for line in text.splitlines()]
        if patterns := tuple(line for line in lines if line and not line.startswith(b"#")):
            rules.append((directory, patterns))
    # The default exclusions apply only if the user has no rules at all.
    defaults = [("", tuple(_FLUX_IGNORED_BY_DEFAULT.encode().split()))]
    return _compile_ignore_rules(tuple(rules or defaults))


@lru_cache(maxsize=8)  # Matching is slow, and a review reads the same rules several times.
def _compile_ignore_rules(rules: tuple[tuple[str, tuple[bytes, ...]], ...]) -> Callable[[str], bool]:
    """Return the test for a path. Each of `rules` has a directory and the patterns that apply below it."""
    from dulwich.ignore import IgnoreFilter

    filters = [(directory, cache(IgnoreFilter(patterns).is_ignored)) for directory, patterns in rules]

    def is_ignored(path: str) -> bool:
        # The first set of rules that matches the file, or else one of its directories, decides. A match is
        # True if it excludes the path, and False if a `!` pattern includes it again.
        for directory, match in filters:
            parents = [f"{parent}/" for parent in parent_paths(path) if parent != directory]
            for prefix in (path, *parents):
                if prefix != "/" and is_within(prefix, directory):
                    verdict = match(prefix[len(directory) :].lstrip("/"))
                    if verdict is not None:
                        return verdict
        return False

    return is_ignored
