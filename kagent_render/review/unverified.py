"""Find edits whose effect on the cluster the renderer cannot compute, for the target `kagent/v1`.

On that target Flux or Argo CD evaluates Helm charts and Jsonnet itself, and kagent's controller runs the
result without a lock. An edit to those files therefore counts as widening access, unless the renderer can
prove that its own build gives the same result. All paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
import re
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import Reader, ReadError
from kagent_render.pipeline.check import RootRun
from kagent_render.review.deployed import DeployedFiles
from kagent_render.review.templates import is_cluster_independent
from kagent_render.sources.checkout import CHART_FILE, Checkout, is_within, parent_paths
from kagent_render.sources.releases import Release

_TEMPLATE: Final = re.compile(r"(charts/[^/]+/)*templates/")
_OPAQUE: Final = re.compile(r"(charts/[^/]+/)*charts/[^/]*\.tgz$|[^\\]*\\")
"""Matches a packaged subchart, or a file name with a backslash, which Helm may read as a path separator."""
_SETTINGS: Final = re.compile(r"(Chart|requirements)\.(yaml|lock)|\.helmignore|\.argocd-source.*")
"""Matches the names of files that select a chart's dependencies, files or values."""
_DESCRIPTIVE_FIELDS: Final = ("version", "appVersion", "description")

_PROMPT: Final = re.compile(rb"(?m)^( +)system(?:Message|Prompt): [|>][+-]?\n(?:\1 .*\n| *\n)+")
"""Matches a prompt that is written in a template as a YAML block."""

_IMPORT: Final = re.compile(rb"""\bimport(?:str|bin)?\s*(?="([^"\\]*)"|'([^'\\]*)'|["'@|/#])""")
"""Matches every possible Jsonnet import. The path is captured only if it is a plain quoted string."""

_CODE_NOTE: Final = "the chart may render differently in the cluster; check how this edit affects agents"
_DATA_NOTE: Final = "the effect on agents is unknown, because {}"


def _remove_text(prompt: re.Match[bytes]) -> bytes:
    key, *lines = prompt[0].split(b"\n")
    code = [it for it in lines if re.search(rb"\{\{|\}\}|\r|\xc2\x85|\xe2\x80[\xa8\xa9]", it)]
    # A line could leave the prompt if it is part of an action, or if `-}}` removes its indentation.
    is_plain = all(it.count(b"{{") == it.count(b"}}") and b"-}}" not in it for it in code)
    return b"\n".join((key, *code, b"")) if is_plain else prompt[0]


class _Version:
    """The files, symbolic links and unread submodules in one version of the repository."""

    def __init__(self, reader: Reader) -> None:
        self.checkout = Checkout(reader)
        self._files = DeployedFiles(reader)

    @cached_property
    def skipped(self) -> dict[str, str]:
        return {it.path: it.target or it.commit for it in self._files.skipped}

    def entries(self, directory: str) -> set[str]:
        return {*self.checkout.files(directory), *(it for it in self.skipped if is_within(it, directory))}

    def content(self, path: str) -> bytes | str | None:
        """Return a file's bytes, a link's target, a submodule's commit, or None if the path is missing."""
        try:
            return self.checkout.read(path, sys.maxsize)
        except ReadError:
            return self.skipped.get(path)

    def without_prompts(self, path: str) -> bytes | str | None:
        """Return a Helm template's content without the plain-text lines of its prompts."""
        content = self.content(path)
        return _PROMPT.sub(_remove_text, content) if isinstance(content, bytes) else content

    def chart_settings(self, path: str) -> list[object]:
        return [{**it.value, **dict.fromkeys(_DESCRIPTIVE_FIELDS)} for it in self.checkout.documents(path)]


class UnverifiedEdits:
    """Finds edited files whose effect on agents the renderer cannot compute.

    Args:
        base: The files of the whole repository in the old version.
        head: The same for the new version.
        releases: All Helm releases in the new version.
        is_compiled: Returns whether any project builds a release's chart with the release's values.
    """

    def __init__(
        self, base: Reader, head: Reader, releases: Sequence[Release], is_compiled: Callable[[Release], bool]
    ) -> None:
        self._base = _Version(base)
        self._head = _Version(head)
        self._releases = releases
        self._is_compiled = is_compiled

    def find(self, run: RootRun, directories: Iterable[str]) -> dict[str, str]:
        """Map each added, edited or deleted file whose effect is unknown to a note for the reviewer.

        `directories` are those in which Argo CD may evaluate Jsonnet files for `run`'s project.
        """
        checkout = run.root.checkout
        notes = dict.fromkeys(self._find_jsonnet_inputs(directories), _DATA_NOTE.format("Jsonnet is not run"))
        notes.update(self._find_skipped(run))
        for entry in run.preparation.entrypoints:
            if entry.kind == "helm":
                inputs = set(map(checkout.to_repository, entry.inputs))
                notes.update(self._find_chart_inputs(checkout.to_repository(entry.path), inputs))
        return {path: notes[path] for path in sorted(notes) if self.has_changed(path)}

    def has_changed(self, path: str) -> bool:
        """Return whether a file of any size, a link or a submodule differs between the two versions."""
        return self._base.content(path) != self._head.content(path)

    def _list(self, directory: str) -> set[str]:
        return self._base.entries(directory) | self._head.entries(directory)

    def _find_skipped(self, run: RootRun) -> Iterator[tuple[str, str]]:
        """Yield `(path, note)` for the files of unreadable sources and of charts that are not built."""
        head, charts = self._head.checkout, set[str]()
        for diagnostic in run.diagnostics:
            if not diagnostic.source:
                continue
            reason, path = diagnostic.reason, run.root.checkout.to_repository(diagnostic.source.path)
            if reason is Reason.SOURCE_UNREADABLE or (
                reason is Reason.SOURCE_SKIPPED and path.endswith(".json")
            ):
                target = head.follow_link(path) or path
                note = _DATA_NOTE.format(
                    f"the review cannot read {path}; if no agent uses it, exclude it in spec.sources"
                )
                yield from ((it, note) for it in (path, target, *self._list(target)))
            elif reason is Reason.BUILD_UNSUPPORTED:
                charts.update(it.chart for it in self._releases if it.document.path == path)
            elif reason is Reason.AGENT_NOT_COMPILED and (chart := head.find_chart(path)) is not None:
                is_complete = head.exists(posixpath.join(chart, CHART_FILE))
                charts.add(chart if is_complete else posixpath.join(chart, "templates"))
        listed = (it.path for it in run.preparation.entrypoints if it.kind == "helm")
        for chart in sorted(charts.difference(map(run.root.checkout.to_repository, listed))):
            yield from self._find_chart_inputs(chart, set())

    def _find_chart_inputs(self, chart: str, built: set[str]) -> Iterator[tuple[str, str]]:
        """Yield `(path, note)` for each file of a chart that needs manual review if it changes.

        A change to template code, chart settings or release manifests always needs review. A change to
        values, data files or prompt text needs it only if Flux or Argo CD could build the chart differently
        from the renderer.

        `built` has the files that the renderer passed to Helm, including those of local dependencies.
        """
        directories = {
            chart,
            *(posixpath.dirname(it) for it in built if posixpath.basename(it) == CHART_FILE),
        }
        files = [(path, path[len(it) :].lstrip("/")) for it in directories for path in self._list(it)]
        paths = built.union(path for path, _ in files)
        releases = [it for it in self._releases if it.chart == chart]
        templates = {path for path, name in files if _TEMPLATE.match(name)}
        problem = None
        if not built or not all(map(self._is_compiled, releases)):
            problem = "spec.entrypoints does not list the chart with the values that are deployed"
        elif any(
            _OPAQUE.match(name) or (name.startswith("charts/") and path not in built) for path, name in files
        ):
            problem = "the chart has a subchart that is packaged or was not built"
        elif not paths.isdisjoint(self._head.skipped):
            problem = "part of the chart cannot be read"
        elif not is_cluster_independent(map(self._head.checkout.peek, templates)):
            problem = "the chart's templates may depend on the cluster, for example through lookup or tpl"
        if problem:
            yield from (
                (path, _DATA_NOTE.format(problem)) for path in paths.union(*(it.values for it in releases))
            )
        else:
            templates = {
                it for it in templates if self._base.without_prompts(it) != self._head.without_prompts(it)
            }
        code = {*templates, *(it.document.path for it in releases), *filter(self._changes_settings, paths)}
        code.update(posixpath.join(it, ".sourceignore") for path in paths for it in parent_paths(path))
        yield from ((path, _CODE_NOTE) for path in code)

    def _changes_settings(self, path: str) -> bool:
        if posixpath.basename(path) == CHART_FILE:
            return self._base.chart_settings(path) != self._head.chart_settings(path)
        return bool(_SETTINGS.fullmatch(posixpath.basename(path)))

    def _find_jsonnet_inputs(self, directories: Iterable[str]) -> set[str]:
        """Return the Jsonnet files in some directories, and every file that they may import.

        Only Argo CD knows Jsonnet's search path, so an import is assumed to match every file with that name.
        """
        pending = [
            path
            for it in directories
            for path in self._head.entries(it)
            if path.endswith((".jsonnet", ".libsonnet"))
        ]
        if not pending:
            return set()
        by_name: defaultdict[str, list[str]] = defaultdict(list)
        everything = self._list("")
        for path in everything:
            by_name[posixpath.basename(path)].append(path)
        found = set(self._head.skipped)  # An import can pass through any link or submodule.
        while pending:
            found.add(path := pending.pop())
            content = self._head.content(path)
            names = [content] if isinstance(content, str) else []  # the target of a link
            for match in _IMPORT.finditer(content) if isinstance(content, bytes) else ():
                if match.lastindex is None:
                    return everything
                names.append(match[match.lastindex].decode(errors="replace"))
            for name in names:
                pending += by_name.pop(posixpath.basename(posixpath.normpath(name)), ())
        return found
