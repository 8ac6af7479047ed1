"""Tell the user when one of Git's ignore rules gets in the way of a project.

The output must follow from what a commit holds, or it would be current only on its author's machine. So the
working tree's reader skips the files that Git ignores. That is normally what the user wants, and needs no
message. This module covers the cases where it is not: an agent needs an ignored file, or a rule such as
`logs/` happens to match a part of the output.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache, partial
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition, format_field
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.formats.document import Document
from kagent_render.common.fs import CONFIG_FILE
from kagent_render.manifests.external import EXTERNAL_DIRECTORY
from kagent_render.manifests.objects import walk_fields
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.manifests.toolpins import PIN_DIRECTORY
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.files.checkout import Checkout
from kagent_render.sources.files.readers import GitWorkTree, WorkTree
from kagent_render.sources.git.command import GitCommandError
from kagent_render.sources.git.work_tree import find_ignore_rule

_MISSING_KINDS: Final = {
    Reason.HARNESS_NOT_FOUND: ("Harness",),
    Reason.TEMPLATE_NOT_FOUND: ("AgentTemplate", "Agent"),
    Reason.AGENT_NOT_FOUND: ("Agent", "PlatformAgent"),
    Reason.MODEL_CONFIG_NOT_FOUND: ("ModelConfig",),
    Reason.MCP_SERVER_NOT_FOUND: ("RemoteMCPServer", "MCPServer", "Service"),
    Reason.EGRESS_POLICY_NOT_FOUND: ("EgressPolicy",),
    Reason.CONFIG_MAP_NOT_FOUND: ("ConfigMap",),
}
_HINT: Final = "to use the file, change the ignore rule, or commit it with `git add --force`"


def check_ignored_output(
    project: OpenedProject, output: str, paths: Iterable[str], if_git_fails: Severity
) -> Iterator[Diagnostic]:
    """Report a rule that would keep one of the output's `paths` out of a commit.

    `if_git_fails` is the severity with which to say that Git could not be asked.
    """
    if project.repository is None or not project.is_checked_out or project.config is None:
        return
    # Output that belongs on another branch is here only for the user to look at.
    names = [] if project.config.output_branch else [f"{output}/{path}" for path in paths]
    wanted = [posixpath.join(project.repo_path, name) for name in (CONFIG_FILE, *names)]
    try:
        rule = find_ignore_rule(project.repository, wanted)
    except GitCommandError as error:
        message = ": ".join(("cannot tell which files Git ignores", error.message, *error.lines))
        yield Diagnostic(Reason.SOURCE_UNREADABLE, message, if_git_fails, error.hint or "repair the checkout")
        return
    # A project that is itself ignored is the user's own experiment, like one outside Git.
    if rule is None or rule.path == wanted[0]:
        return
    yield Diagnostic(
        Reason.OUTPUT_DRIFT,
        printable(
            f"Git ignores `{rule.path}`, because of `{rule.pattern}` in `{rule.file}`, line {rule.line}, so a"
            " commit would lack a part of the output"
        ),
        hint=f"narrow that rule, or add the lines `!**/{output}/` and `!**/{output}/**` after it",
    )


def check_ignored_pins(project: OpenedProject) -> Iterator[Diagnostic]:
    """Warn about ignored tool pins. Nothing else would notice, because a server needs no pin."""
    for path in _list_ignored(project, PIN_DIRECTORY):
        message = "Git ignores this file, so the tools that it lists are not pinned"
        yield Diagnostic(
            Reason.SOURCE_SKIPPED, message, Severity.WARNING, _HINT, source=SourcePosition(path, 1, 1)
        )


def name_ignored_manifests(
    project: OpenedProject, documents: Sequence[Document], diagnostics: Iterable[Diagnostic]
) -> Iterator[Diagnostic]:
    """Yield the diagnostics. If a missing object is in an ignored file, its diagnostic now says so."""
    list_ignored = cache(partial(_list_ignored, project))  # Most runs never need to list them.
    for diagnostic in diagnostics:
        if diagnostic.reason not in _MISSING_KINDS or diagnostic.severity is Severity.INFO:
            yield diagnostic
            continue
        ignored = [*list_ignored(""), *list_ignored(EXTERNAL_DIRECTORY)]
        path = _find_definition(diagnostic, documents, Checkout(WorkTree(project.directory)), ignored)
        hint = f"`{printable(path)}` defines it, but Git ignores that file; {_HINT}"
        yield replace(diagnostic, hint=hint) if path else diagnostic


def _find_definition(
    diagnostic: Diagnostic, documents: Sequence[Document], disk: Checkout, paths: Sequence[str]
) -> str:
    """Return the one of `paths` that defines the object which a diagnostic's field refers to, or ""."""
    names = set()
    for referrer in documents:
        if referrer.ref == diagnostic.object:
            for field, text in walk_fields(referrer.value):
                if format_field(field).startswith(diagnostic.field or ""):
                    names.add(text)
    kinds = _MISSING_KINDS[diagnostic.reason]
    for path in paths:
        # A directory such as `node_modules` has too many files to parse them all.
        if any(kind.encode() in disk.peek(path) for kind in kinds):
            for document in disk.documents(path):
                if document.ref.kind in kinds and document.ref.name in names:
                    return path
    return ""


def _list_ignored(project: OpenedProject, directory: str) -> list[str]:
    """Return the YAML and JSON files in one of a project's directories that Git ignores."""
    if project.repository is None or not project.is_checked_out or project.inferred:
        return []
    unread = set(WorkTree(project.directory).files(directory).paths) - set(
        project.files.files(directory).paths
    )
    if unread:  # In the hook, these include the files that are merely not staged.
        unread -= set(GitWorkTree(project.directory).files(directory).paths)
    return sorted(path for path in unread if path.endswith(MANIFEST_SUFFIXES))
