"""The rule `unreviewed`, which fails if something changes that may affect agents and that we cannot read.

If Terraform installs kagent, or a chart cannot be downloaded, the other rules see nothing, and their silence
must not count as a pass. The inventory calls each such thing a *gap*, and computes digests of its content. We
make each digest a grant, so a gap passes for as long as it stays the same. The digests leave out comments,
and values that only tune a program, such as replicas and timeouts.

See docs/reference/risk.md#unreviewed.
"""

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
from kagent_review.access.rules.common import shared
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
    """Yield grants for gaps, kagent-apply's access settings, unreadable chart values and unknown fields."""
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
    # Terraform block or command. See `inventory/units.py`.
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
    """Treat the values and patches that we could not apply to a chart as restrictions.

    For example, values in an encrypted Secret may turn off a tool. If a pull request stops using that Secret,
    our build of the chart stays the same, but the cluster's does not.
    """
    release = source.release
    restrictions = [
        Restriction(key, Step(f"{name}, which may have restricted it"))
        for key, name in source.overrides.items()
    ]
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
