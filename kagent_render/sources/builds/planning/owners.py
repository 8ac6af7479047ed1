"""Say which kustomization or deployer decides whether a file is deployed.

People switch an agent off by commenting out its line under `resources`, and the file stays where it was. If
we then read that file directly, or built its directory by itself, the agent would stay deployed, and lose the
patches of the kustomization that it has left. So a kustomization *owns* its directory, and a deployer owns
the files that it would pick up without its filter. An owned file counts only if an entry point builds it.

Ownership does not depend on `spec.entrypoints`, or removing an entry would bring its agents back as plain
manifests. Paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable
from functools import cache
from typing import Final

from kagent_render.common.fs.paths import is_within, parent_paths
from kagent_render.common.values import group_by
from kagent_render.sources.builds.planning.argocd import list_argocd_sources
from kagent_render.sources.builds.planning.graph import Candidate
from kagent_render.sources.builds.planning.includes import INCLUDE_FIELDS, PATCH_FIELDS, read_kustomization
from kagent_render.sources.builds.planning.scope import ProjectScope

_GENERATOR_FIELDS: Final = ("configmapgenerator", "secretgenerator")


class Owners:
    """The owners among some builds."""

    def __init__(self, scope: ProjectScope, builds: Iterable[Candidate]) -> None:
        self._scope = scope
        self._by_directory = group_by(dict.fromkeys(builds), lambda build: build.plan.directory)
        # One build is asked about each file in its directory.
        self._is_owner = cache(self._judge_build)

    def find(self, path: str) -> Candidate | None:
        """Return the innermost owner of a file, if it has one."""
        return self._find(path, ())

    def find_for_build(self, build: Candidate) -> Candidate | None:
        """Return the innermost owner of a kustomization or a deployer, if it has one."""
        # Nothing that it deploys owns it, because a cluster's top Application often lies in its own `path`.
        return self._find(build.path, self._scope.graph.list_inputs(build))

    def _find(self, path: str, included: Collection[str]) -> Candidate | None:
        for directory in parent_paths(path):
            for build in self._by_directory.get(directory, ()):
                if build.path == path or build.path in included:
                    continue
                if (
                    build.deployer
                    and not build.deployer.is_recursive
                    and posixpath.dirname(path) != directory
                ):
                    continue
                if self._is_owner(build):
                    return build
        return None

    def _judge_build(self, build: Candidate) -> bool:
        checkout = self._scope.checkout
        if build.deployer:
            # If it builds a kustomization, that is the owner. A refused deployer has no plan.
            if not build.plan.path or checkout.exists(build.plan.path):
                return False
            # Every repository has a `.`, so one that selects nothing there probably reads another.
            if not build.plan.directory and not build.plan.resources:
                return False
        else:
            written = read_kustomization(checkout, build.path)
            # We cannot tell what an unreadable kustomization leaves out. It has a diagnostic of its own.
            if written.error:
                return False
            # One that only puts a prompt into a ConfigMap says nothing about the manifests beside it.
            fields = written.fields.keys()
            if fields & _GENERATOR_FIELDS and fields.isdisjoint((*INCLUDE_FIELDS, *PATCH_FIELDS)):
                return False
        # A build that applies the rendered output leaves out the sources on purpose.
        return not any(map(self._deploys_output, self._scope.graph.descend(build)))

    def _deploys_output(self, build: Candidate) -> bool:
        paths = [path for _, _, path in build.plan.references]
        if build.deployer and build.deployer.directory:
            paths.append(build.deployer.directory)
        if any(is_within(path, self._scope.output) for path in paths):
            return True
        # An Application gets the output from our plugin, whatever its `path` is.
        for path in build.plan.resources:
            if not self._scope.catalog.parse(path).mentions_deployer:
                continue
            for document in self._scope.checkout.documents(path):
                if any(source.is_rendered for source in list_argocd_sources(document)):
                    return True
        return False
