"""Check the files that no build reads, in case one of them defines or configures an agent.

A file that may do so becomes a gap, which is something whose effect the review cannot tell. The file's name
decides how we check it: `main.tf` goes to `programs.py`, `install.sh` to `scripts.py`, and
`kagent-values.yaml` to `values.py`. This module itself handles the manifests that we cannot read, because
they are templates, invalid or encrypted, or are behind a symbolic link.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.common.fs import SkippedEntry, SkipReason
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.sources.files.checkout import (
    CHART_FILE,
)
from kagent_render.sources.files.parsing import (
    find_opaque_content,
    mentions_compiled_version,
    mentions_kagent,
)
from kagent_review.inventory.blobs import has_kagent_text
from kagent_review.inventory.gaps.programs import check_program, find_language
from kagent_review.inventory.gaps.remedies import (
    EXCLUDE_IT,
    USE_MANIFESTS,
)
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.gaps.scripts import HELM_COMMAND, SCRIPT_PATH, check_script
from kagent_review.inventory.gaps.terraform import find_related_blocks
from kagent_review.inventory.gaps.values import check_values_file, is_kagent_values
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.units import (
    digest_units,
)

_MANIFEST_LIKE: Final = (*MANIFEST_SUFFIXES, ".tpl", ".tmpl", ".template", ".j2")
_HELM_ACTION: Final = re.compile(rb'\.(Values|Release)\.|\binclude "[^"]*" [.$]')
"""Matches what marks a Helm template, such as `.Values.image` or `include "labels" .`."""


def check_files(repository: SearchedRepository) -> Iterator[Gap]:
    """Yield a gap for each file that no build reads, and that may define or configure an agent."""
    terraform_blocks = find_related_blocks(repository)
    for path in repository.unbuilt_files:
        if language := find_language(path):
            gap = check_program(repository, path, language, terraform_blocks)
        else:
            gap = _check_script_or_manifest(repository, path)
        if gap:
            yield gap


def _check_script_or_manifest(repository: SearchedRepository, path: str) -> Gap | None:
    """Run the checks that suit a file's name and content, and return the first gap that one finds."""
    if not path.endswith(_MANIFEST_LIKE) and not SCRIPT_PATH.search(path):
        return None
    data = repository.read(path)
    if problem := find_opaque_content(data):
        return _check_opaque_file(repository, path, problem)
    if path.endswith(MANIFEST_SUFFIXES) and _is_commented_out(data):
        return None
    # A YAML file can run commands too, as a CI workflow does.
    runs_commands = SCRIPT_PATH.search(path) or HELM_COMMAND.search(data)
    if runs_commands and (gap := check_script(repository, path)):
        return gap
    if _is_chart_test(repository, path):
        return None
    return (
        _check_unbuilt_objects(repository, path)
        or _check_manifest_among_values(repository, path)
        or check_values_file(repository, path)
        or _check_invalid_manifest(repository, path)
    )


def _check_opaque_file(repository: SearchedRepository, path: str, problem: str) -> Gap | None:
    """Return a gap for an encrypted file or a Git LFS pointer that is among the files of agents.

    We cannot search such a file, so only its path tells us whether it matters.
    """
    if (
        path not in repository.relevant_files
        and posixpath.dirname(path) not in repository.relevant_directories
    ):
        return None
    # A file such as `kagent-values.enc.yaml` may hold any setting, so an edit is a risk. If the path
    # says "secret", we take the file for credentials, and an edit only fails `widening`.
    may_configure_kagent = mentions_kagent(path.encode()) and "secret" not in path
    units = [repository.read(path)] if may_configure_kagent else []
    return repository.make_gap(path, f"this file {problem}", USE_MANIFESTS, units=units)


def _is_commented_out(data: bytes) -> bool:
    """Return whether a YAML file has nothing but comments, blank lines and document separators."""
    # Beyond ASCII, YAML has other line breaks, which could end a comment.
    if not data.isascii():
        return False
    return all(line.lstrip().startswith(b"#") or line.strip() in (b"", b"---") for line in data.splitlines())


def _is_chart_test(repository: SearchedRepository, path: str) -> bool:
    """Return whether a file is a suite of helm-unittest, which only quotes expected objects."""
    if not path.endswith("_test.yaml"):
        return False
    suites = repository.checkout.documents(path)
    return bool(suites) and all("tests" in suite.value and not suite.ref.kind for suite in suites)


def _check_unbuilt_objects(repository: SearchedRepository, path: str) -> Gap | None:
    """Return a gap for a script or template that contains kagent objects, which it may apply itrepository."""
    data = repository.read(path)
    # Dropping NUL bytes finds the objects in UTF-16 too.
    if not mentions_compiled_version(data) or b"apiVersion" not in data.replace(b"\0", b""):
        return None
    unbuilt = repository.make_gap(path, "this file has kagent objects that nothing builds", USE_MANIFESTS)
    return replace(
        _check_syntax(repository, path) or unbuilt,
        grants=digest_units(repository.list_related_documents(path)),
    )


def _check_manifest_among_values(repository: SearchedRepository, path: str) -> Gap | None:
    """Return a gap for an invalid manifest in a place where we would otherwise take it for Helm values."""
    data = repository.read(path)
    if not re.search(rb"(?m)^apiVersion:", data) or not is_kagent_values(repository, path):
        return None
    gap = _check_syntax(repository, path)
    return replace(gap, grants=digest_units([data])) if gap else None


def _check_invalid_manifest(repository: SearchedRepository, path: str) -> Gap | None:
    """Return a gap for a manifest that concerns agents and that we cannot parse.

    Flux and Argo CD accept some YAML that we reject, and a deploy script may fill in placeholders.
    """
    data = repository.read(path)
    if not path.endswith((".yaml", ".yml")) or b"apiVersion" not in data:
        return None
    # Skip a file that does parse, and one that has no `kind` outside its comments.
    if repository.checkout.documents(path) or not re.search(rb"(?m)^[^#\n]*kind", data):
        return None
    if not (
        path in repository.relevant_files or mentions_kagent(data) or repository.list_related_documents(path)
    ):
        return None
    gap = _check_syntax(repository, path) or repository.make_gap(
        path, "this manifest is not valid", USE_MANIFESTS
    )
    return replace(gap, grants=digest_units(repository.list_related_documents(path)))


def _check_syntax(repository: SearchedRepository, path: str) -> Gap | None:
    """Return a gap that explains why a file does not parse, or None if we find no such reason."""
    if "/templates/" in f"/{path}" and _HELM_ACTION.search(repository.read(path)):
        return repository.make_gap(
            path,
            "this is a Helm template, but no chart builds it",
            f"commit its `{CHART_FILE}`, or {EXCLUDE_IT}",
        )
    try:
        if path.endswith((".yaml", ".yml")):
            read_yaml(repository.read(path))
    except YAMLInvalidError as error:
        message = f"this manifest is not valid YAML at line {error.line}"
        return replace(
            repository.make_gap(path, message, f"correct it; if it is a template, {USE_MANIFESTS}"),
            line=error.line,
        )
    return None


def check_skipped(repository: SearchedRepository, entry: SkippedEntry) -> Gap | None:
    """Return a gap for a symbolic link or a submodule that is near agents or is named after kagent.

    Flux and Argo CD follow these, but the renderer does not, so we cannot see what they deploy.
    """
    if entry.reason is SkipReason.FILE_LINK and not entry.path.endswith(MANIFEST_SUFFIXES):
        return None
    is_named_after_kagent = has_kagent_text(entry.path)
    if not is_named_after_kagent and posixpath.dirname(entry.path) not in repository.relevant_directories:
        return None
    target = repository.checkout.follow_link(entry.path)
    gap = repository.make_gap(
        entry.path,
        f"this {entry.reason.value}",
        USE_MANIFESTS,
        [target] if target and target in repository.unbuilt_files else [],
    )
    # Pointing the link elsewhere, or moving the submodule to another commit, changes the gap.
    content = [gap.content, entry.target, entry.commit]
    # A change is a risk only if a build of agents would follow the link, or if it leads to kagent.
    is_related = (
        entry.path in repository.relevant_files
        or is_named_after_kagent
        or repository.list_related_documents(target or "")
    )
    return replace(
        gap,
        reason=Reason.SOURCE_UNREADABLE,
        content=content,
        grants=digest_units([content] if is_related else []),
    )
