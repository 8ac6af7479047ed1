"""Decide which objects the `target` of a kustomize patch selects.

    target: {kind: Agent, name: "medic|triage", labelSelector: "tier in (gold, silver)"}

We need to know this to point a diagnostic at the right patch, and to refuse a patch of the rendered output.
kustomize does not report which patches it applied to an object, so we evaluate the target ourselves. Its
fields are regular expressions, except for the two selectors, and all of them must match. See
https://kubectl.docs.kubernetes.io/references/kustomize/kustomization/patches/.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import get_field
from kagent_render.sources.builds.planning.includes import fold_fields

_REQUIREMENT: Final = re.compile(r"(!?) *([\w./-]+)(?: *(!=|==?| in\b| notin\b)([\w.,() -]*))?")
"""Splits a requirement such as `!canary` or `env in (a, b)` into its negation, key, operator and values."""
_MAX_AFFIX: Final = 30
"""How many lengths of a name's prefix and of its suffix are tried. Each combination is a name to test."""
_MAX_OPERATORS: Final = 3
"""The most repetitions and groups that a pattern may have for us to evaluate it. `.*-a-.*` has two."""


def may_patch(
    target: object,
    patches: Sequence[object],
    written: Document,
    builds: Sequence[Document],
    unknown_keys: Collection[str] = (),
) -> bool:
    """Return whether a patch may apply to an object. See `may_select` for the last three arguments.

    `patches` has the patch's YAML documents, or none if we cannot read it. Without a `target`, each of them
    applies to the object that it names.
    """
    if target is not None or not patches:
        return may_select(target, written, builds, unknown_keys)
    for patch in patches:
        named = {key: get_field(patch, "metadata", key) for key in ("name", "namespace")}
        if may_select({"kind": get_field(patch, "kind"), **named}, written, builds):
            return True
    return False


def may_select(
    target: object, written: Document, builds: Sequence[Document], unknown_keys: Collection[str] = ()
) -> bool:
    """Return whether a patch's `target` may match an object. If that cannot be decided, return True.

    A patch can apply before or after an overlay changes the object's metadata. So each condition is tested
    against the object as `written`, and against each of its deployed forms in `builds`. The labels and
    annotations in `unknown_keys` may have any value, or be absent.
    """
    target = fold_fields(target)
    ref, documents = written.ref, (written, *builds)
    values = {
        "group": {ref.group},
        "version": {ref.api_version.rpartition("/")[2]},
        "kind": {ref.kind},
        "name": {
            name for document in documents for name in _list_names(ref.name or "", document.ref.name or "")
        },
        "namespace": {document.ref.namespace or "default" for document in documents},
    }
    if not all(may_match(str(get_field(target, key) or ".*"), texts) for key, texts in values.items()):
        return False
    for key, block in (("labelselector", "labels"), ("annotationselector", "annotations")):
        # Split at the commas outside parentheses, so that `tier=web,env in (a, b)` has two requirements.
        for requirement in re.findall(r"(?:\([^()]*\)|[^,])+", str(get_field(target, key) or "")):
            if not any(
                _may_satisfy(requirement, get_field(document.value, "metadata", block), unknown_keys)
                for document in documents
            ):
                return False
    return True


def _list_names(written: str, built: str) -> set[str]:
    """Return the names that an object may have while nested overlays add their prefixes and suffixes.

    If `medic` is built as `eu-prod-medic`, a patch in between may see `prod-medic`. We do not know where one
    prefix ends and the next begins, so we cut at every character.
    """
    prefix, name, suffix = built.partition(written or "/")
    if not name:
        return {built}
    starts, ends = range(len(prefix) + 1)[-_MAX_AFFIX:], range(len(suffix) + 1)[:_MAX_AFFIX]
    return {built, *(prefix[start:] + name + suffix[:end] for start in starts for end in ends)}


def may_match(pattern: str, texts: Collection[str]) -> bool:
    """Return whether one of kustomize's regular expressions may match the whole of one of `texts`."""
    # Assume a match if Python cannot safely evaluate the pattern. Unlike Go, it has no POSIX character
    # classes such as `[[:alpha:]]`, and can take exponential time on a repeated group such as `(a+)+`.
    alternatives = [pattern] if "(" in pattern else pattern.split("|")
    is_complex = any(
        len(re.findall(r"[*+?{(]", alternative)) > _MAX_OPERATORS for alternative in alternatives
    )
    if is_complex or re.search(r"\)[*+{]|\[[\[:]", pattern) or pattern in texts:
        return True
    try:
        return any(re.fullmatch(pattern, text) for text in texts)
    except (re.error, OverflowError):
        return True


def _may_satisfy(requirement: str, labels: object, unknown_keys: Collection[str]) -> bool:
    """Evaluate one requirement of a label selector, such as `tier=web`, `!canary` or `env in (a, b)`."""
    match = _REQUIREMENT.fullmatch(requirement.strip())
    # kustomize adds annotations of its own while it builds, such as `config.kubernetes.io/origin`.
    if match is None or match[2] in unknown_keys or "config.kubernetes.io/" in match[2]:
        return True
    absent, key, operator, values = match.groups("")
    value = get_field(labels, key)
    if not operator:
        return (value is None) == bool(absent)
    is_listed = value in [listed.strip("() ") for listed in values.split(",")]
    return not is_listed if operator in ("!=", " notin") else is_listed
