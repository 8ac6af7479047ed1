"""The rule `unreviewed`. See docs/reference/risk.md#unreviewed."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.manifests import v0
from kagent_review.access.grants import Grant, Wording
from kagent_review.access.known_fields import list_unknown_fields
from kagent_review.access.profiles import Profile
from kagent_review.access.rules.common import (
    shared,
)
from kagent_review.access.rules.source import list_server_grants
from kagent_review.access.steps import MAY_NOT_BE_DEPLOYED, Restriction, Step, freeze, step_at
from kagent_review.inventory.delivery import POLICY
from kagent_review.inventory.kinds.helm import HelmSource
from kagent_review.inventory.links.references import is_agent

_SERVER_ACCESS: Final = re.compile(
    rf"{POLICY}|policy|tokens|tls-client-ca|client-cert-identity|oidc-(audiences|groups-claim|prefix)"
)
"""Matches the settings of kagent-apply that say who may do what. We do not try to judge their edits."""


def list_grants(profile: Profile) -> Iterator[Grant]:
    """Grant the content, without comments, of something that we could not read and that matters.

    It defines agents, installs or configures kagent, or names an account on an agent's path. An unknown field
    of a kagent kind counts too, as do excluded files and output that the manifests do not explain. Helm
    values and variables for image tags, resources, replicas, scheduling, timeouts, keep-alives, logging,
    license keys and model names do not, nor does turning off one of kagent's bundled agents. Dropping a
    chart's unreviewed values or patches counts, and so does any missing file in a build with kagent objects.
    """
    yield from _list_gap_grants(profile)
    yield from list_server_grants(profile, _SERVER_ACCESS)
    for source in profile.sources:
        if isinstance(source, HelmSource):
            yield from _list_missing_overrides(source)
    # A field that a newer kagent adds may give an agent anything.
    for document, namespace in profile.documents.items():
        if document.ref.group.endswith(("kagent.dev", "kubeagents.x-k8s.io")):
            yield from _list_unknown_fields(document, namespace)


def _list_gap_grants(profile: Profile) -> Iterator[Grant]:
    # A gap has a digest for each release (its chart, version, name, namespace and values), YAML document,
    # Terraform block or command. `_TUNING` in inventory/units.py lists the values that are left out.
    for gap in profile.gaps:
        is_left_out = gap.source in profile.environment.left_out
        # Nothing deploys it, and nobody could apply it by hand. It counts once it is repaired or listed.
        may_lack_values = isinstance(gap.source, HelmSource) and not gap.source.definition
        if is_left_out and gap.reason is Reason.BUILD_FAILED and not may_lack_values:
            continue
        assumptions = frozenset([MAY_NOT_BE_DEPLOYED] if is_left_out else ())
        for digest in gap.grants:
            step = Step(gap.remedy, place=SourcePosition(gap.path, gap.line, 1))
            yield Grant(
                digest,
                Wording(f"{gap.path} was not reviewed:", gap.message),
                (step,),
                assumptions=assumptions,
            )


def _list_missing_overrides(source: HelmSource) -> Iterator[Grant]:
    """Treat the values and patches that a chart was built without as restrictions.

    The build would look the same once they are dropped.
    """
    release = source.release
    restrictions = set()
    for key, name in source.overrides.items():
        restrictions.add(Restriction(key, Step(f"{name}, which may have restricted it")))
    grant = Grant(
        (release.namespace, release.name),
        Wording(f"release {release.name}"),
        (Step("", place=release.position),),
        restrictions=frozenset(restrictions),
        is_only_restrictions=True,
    )
    yield grant
    # A release may be renamed, while its agents keep their names.
    yield replace(grant, value=release.chart_name, is_per_agent=True)


@shared
def _list_unknown_fields(document: Document, namespace: str) -> Iterator[Grant]:
    # An agent keeps its own grants when it is renamed.
    name = None if is_agent(document) else document.ref.name
    for at, value, item in list_unknown_fields(v0.as_v1alpha2(document)):
        step, path = step_at(document, *at), v0.format_pattern(at)
        setting = document.ref.kind, namespace, name, path, freeze([value, item])
        text = "has a setting whose effect is unknown in"
        yield Grant(setting, Wording(step.text, text, target=path), (step,), is_per_agent=name is None)
