"""Warn about the things in a repository that rely on kagent 0.x, and that the user must update by hand.

Converted manifests can be correct and still break their surroundings. This module looks for three cases:

- The repository still installs a 0.x chart, whose controller cannot read the new manifests.
- A policy selects the old objects. An admission rule for `apiGroups: [kagent.dev]` would silently stop
  applying to agents.
- A Flux health check waits for an object that no longer exists in the old API version.

These are searches for likely mistakes, so their results never stop a migration.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field, get_list, walk_fields
from kagent_render.manifests.paths import LOCK, MANIFEST_SUFFIXES
from kagent_render.manifests.v0 import NEW_GROUP, OLD_VERSION
from kagent_render.migrate.files import YAML_DOCUMENT
from kagent_render.migrate.objects import SourceObject
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.builds.entrypoints import Finder
from kagent_render.sources.files.checkout import Checkout

_OLD_API: Final = (
    r"(?<![\w./-])((agents|modelconfigs|remotemcpservers)\.)?kagent\.dev(/v1alpha2(/\w+)?|/\*)?(?![\w./-])"
    r"|\bspec\.\??(declarative|byo)\b"
)
"""Matches a mention of the 0.x API, such as `agents.kagent.dev`, `kagent.dev/v1alpha2/Agent` or `spec.byo`.

It does not match a URL such as `https://kagent.dev/docs`, or a label key such as `kagent.dev/team`.
"""
_NOT_A_POLICY: Final = re.compile(
    r"""(?m)^[ -]{0,4}"?(apiVersion"?: *["']?(api\.)?kagent\.dev/"""
    r"""|kind"?: *["']?CustomResourceDefinition|healthCheck)"""
)
"""Matches a line of a kagent object or a CRD, or Flux's `healthChecks:`, which has its own check."""


def check_installation(project: OpenedProject) -> Diagnostic:
    """Warn that kagent 0.x cannot read the migrated files. Name the installed chart version, if known."""
    checkout = project.checkout
    warning = Diagnostic(
        Reason.MIGRATION_INCOMPLETE,
        "kagent 0.x cannot read the converted manifests",
        severity=Severity.WARNING,
        hint="do not merge or apply them until the cluster runs kagent 1.0; with pruning on, Argo CD or "
        "Flux would delete the running agents",
        source=project.config.document.position(("spec", "target")) if project.config else None,
    )
    for path in _list_manifests(checkout):
        if b"kagent" not in checkout.peek(path):  # Most files need not be parsed.
            continue
        for document in checkout.documents(path):
            for version, position in _list_chart_versions(document):
                # This is a 0.x version or range, such as `v0.7.4`, `0.7.*` or `>=0.7.0 <1.0.0`.
                if re.fullmatch(r"[v^~=> ]*0\.[\w.*<>= -]+", version):
                    message = f"{warning.message}, and this repository installs kagent {version}"
                    return replace(warning, message=message, source=position)
    return warning


def _list_chart_versions(document: Document) -> Iterator[tuple[str, SourcePosition]]:
    """Yield the text of each field that may hold the version of kagent's chart, with the chart's position."""
    for field, name in walk_fields(document.value):
        # A HelmRelease or an Application has `chart: kagent`, and a chart dependency or an entry of
        # `helmCharts` has `name: kagent`. An OCIRepository has a URL that ends in `/kagent`.
        if field[-1] in ("chart", "name", "url", "repoURL") and name.rpartition("/")[2] == "kagent":
            for keys in (("version",), ("targetRevision",), ("ref", "tag"), ("ref", "semver")):
                yield str(get_field(document.value, *field[:-1], *keys)), document.position(field)


def _list_manifests(checkout: Checkout) -> list[str]:
    return [
        path for path in checkout.files("") if path.endswith(MANIFEST_SUFFIXES) and not path.endswith(LOCK)
    ]


def check_selectors(checkout: Checkout, converted: Collection[SourceObject]) -> Iterator[Diagnostic]:
    """Warn about other objects that select the 0.x API, or the pod or ServiceAccount of a converted Agent.

    Examples are admission policies, RBAC rules and NetworkPolicies. The search is textual, so that it also
    covers Helm templates and the expressions in policies.
    """
    agents = [ref.name or "" for ref in _list_deployed(converted) if ref.kind == "Agent"]
    name = rf"""["']?({"|".join(map(re.escape, agents))})(?![\w.-])"""
    # This matches the pod label `kagent: medic`, and the subject `- {kind: ServiceAccount, name: medic}`.
    pod = rf"\bkagent: {name}|- \{{?kind: ServiceAccount,?\s+name: {name}"
    patterns = {
        "the API of kagent 0.x": _OLD_API,
        "the pod or ServiceAccount of a 0.x Agent": pod,
    }
    for path in _list_manifests(checkout):
        text = checkout.peek(path).decode(errors="replace")
        # Blank out the comment lines, but keep the line numbers.
        text = re.sub(r"(?m)^\s*?#.*", lambda match: "\n" * match[0].count("\n"), text)
        for document in YAML_DOCUMENT.finditer(text):
            # A policy that also names the new group has already been updated.
            if NEW_GROUP in document[0] or _NOT_A_POLICY.search(document[0]):
                continue
            for what, pattern in patterns.items():
                if match := re.search(pattern, document[0]):
                    line = text.count("\n", 0, document.start() + match.start()) + 1
                    yield Diagnostic(
                        Reason.MIGRATION_INCOMPLETE,
                        f"`{path}` refers to {what}, so it will not match the converted objects",
                        severity=Severity.WARNING,
                        hint="update the file; kagent 1.0 uses the API group `api.kagent.dev`, and agents"
                        " no longer have their own pods",
                        source=SourcePosition(checkout.to_project(path), line, 1),
                    )


def check_health_checks(checkout: Checkout, converted: Collection[SourceObject]) -> Iterator[Diagnostic]:
    """Warn about Flux health checks that may wait for the 0.x version of a converted object."""
    refs = _list_deployed(converted)
    for document in Finder(checkout, {}, lambda _: False).search("healthCheck"):
        for key in ("healthChecks", "healthCheckExprs"):
            for index, check in enumerate(get_list(document.value, "spec", key)):
                if any(_may_wait_for(check, ref) for ref in refs):
                    yield document.diagnostic(
                        Reason.MIGRATION_INCOMPLETE,
                        ("spec", key, index, "apiVersion"),
                        "this Flux health check still refers to the 0.x version of a converted "
                        f"{check['kind']}",
                        hint="update it for `api.kagent.dev/v1alpha3`, or Flux may never report it as ready",
                        severity=Severity.WARNING,
                    )


def _list_deployed(sources: Collection[SourceObject]) -> list[ObjectRef]:
    return [build.document.ref for source in sources for build in source.builds]


def _may_wait_for(check: object, ref: ObjectRef) -> bool:
    return (
        get_field(check, "apiVersion") == OLD_VERSION
        and get_field(check, "kind") == ref.kind
        and _may_equal(get_field(check, "name"), ref.name)
        and _may_equal(get_field(check, "namespace"), ref.namespace)
    )


def _may_equal(written: object, deployed: str | None) -> bool:
    # An entry of `healthCheckExprs` has no name, and a Flux variable such as `${TEAM}` could have any value.
    return written in (None, deployed) or "${" in str(written)
