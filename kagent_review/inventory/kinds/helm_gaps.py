"""Find the ways in which a Helm release may deploy something other than what we built.

A successful `helm template` does not prove much by itself. A template can wrap a ClusterRoleBinding in
`{{ if lookup ... }}`, which prints nothing for us and prints the binding in the cluster. A release can also
take values from a Secret that we cannot read. We report each such case as a gap, so that an edit of it fails
the review even though the built objects stay the same.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Final

from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.manifests.objects import get_field, walk_strings
from kagent_render.sources.builds.helm import ChartBuild
from kagent_render.sources.builds.releases import Release
from kagent_render.sources.files.parsing import (
    mentions_compiled_version,
)
from kagent_review.inventory.helm_templates import is_cluster_independent
from kagent_review.inventory.kinds.base import (
    Build,
    Gap,
    Source,
    unsupported,
)
from kagent_review.inventory.units import (
    CREDENTIAL_KEY,
    read_set_flag,
    without_tuning,
)

_CONDITION: Final = re.compile(rb"\{\{-?\s*(if|with|range|define|block)\b|ternary")
"""Matches an action whose output depends on the values, such as `{{- if .Values.rbac.create }}`."""
_CLUSTER_STATE: Final = re.compile(rb"\blookup\b|\.Capabilities|\.Release\.(Is|Revision)")
"""Matches a question about the cluster, such as `lookup "v1" "Secret"` or `.Release.IsUpgrade`."""
_CONDITIONAL_VALUE: Final = re.compile(r"(?s)\{\{.*\b(if|with|range|lookup|ternary)\b")
"""Matches a value that is itself a template with a condition, such as `{{ if ... }}admin{{ end }}`."""
_PROMPT: Final = re.compile(rb"(?m)^( +)system(?:Message|Prompt): [|>][+-]?\n(?:\1 .*\n| *\n)+")
"""Matches `systemMessage: |` together with the indented lines below it."""
_NOT_PLAIN_TEXT: Final = re.compile(rb"\{\{|\}\}|\r|\xc2\x85|\xe2\x80[\xa8\xa9]")
"""Matches the braces of an action, or one of YAML's unusual line breaks, which could end a block."""

# Many releases share one chart, and parsing its templates is slow.
_is_cluster_independent: Final = lru_cache(maxsize=256)(is_cluster_independent)


def add_unreadable_values(source: Source, release: Release, result: Build) -> None:
    """Add a gap to `result` for each entry of a HelmRelease's `valuesFrom` whose content is unknown.

    An entry looks like `{kind: Secret, name: keys, valuesKey: openai, targetPath: providers.openAI.apiKey}`.
    With a `targetPath` it sets that one value, and without one it can set any.
    """
    for entry, copies in release.unreadable_values:
        target = str(get_field(entry, "targetPath") or "")
        is_credential = bool(CREDENTIAL_KEY.search(target))
        # A setting such as `image.tag` is tuning, which gives an agent no access.
        is_harmless = is_credential or not without_tuning(read_set_flag(f"--set={target}=x"))
        # The values may restrict the chart, so removing the entry later must count as a change. An optional
        # entry whose object is not in Git may have no effect at all.
        if not is_harmless and (copies or not get_field(entry, "optional")):
            name = f"the values in {get_field(entry, 'kind')} {get_field(entry, 'name')}"
            result.overrides[f"{name} {get_field(entry, 'valuesKey')}"] = name

        if is_harmless:
            remedy = "confirm that this one value should change"
        elif target:
            remedy = (
                f"if `{sanitize_text(target)}` is no secret, move it to `values`; otherwise use `--cluster`"
            )
        else:
            remedy = "take only credentials from there, each with a `targetPath`, or use `--cluster`"
        secrets = [(copy.value, source.context.owners[copy][0].digest_secret(copy)) for copy in copies]
        gap = source.make_gap(
            unsupported("this release takes values from a Secret, or from outside Git", remedy),
            content=[entry, secrets],
            inputs=[copy.path for copy in copies],
            # Rotating a credential is no risk.
            units=[[entry, None if is_credential else secrets]],
        )
        result.gaps.append(replace(gap, hides_no_ability=is_harmless))


def check_cluster_dependence(
    source: Source, templates: Sequence[str], values: object, content: object, inputs: set[str]
) -> Iterator[Gap]:
    """Yield a gap with `content` and `inputs`, unless the templates print the same in every cluster."""
    if _is_cluster_independent(tuple(map(source.checkout.peek, templates))):
        return
    # Any template can call the definitions in a file such as `_helpers.tpl`.
    helpers = [source.checkout.peek(path) for path in templates if "/_" in path]
    units = []
    for text in map(source.checkout.peek, templates):
        if _may_grant(text) and not _is_cluster_independent((text, *helpers)):
            # Values may feed a branch that only the cluster takes.
            hidden_values = values if _CLUSTER_STATE.search(text) else None
            units.append([[_without_prompt_text(text)], helpers, hidden_values])
    message = "the chart may render differently in the cluster, for example through `lookup` or `tpl`"
    yield source.make_gap(unsupported(message), content, inputs, units)


def check_template_values(source: Source, values: object, inputs: set[str]) -> Iterator[Gap]:
    """Yield a gap if a value has a condition in it. Many remote charts run their values as templates."""
    if code := list(filter(_CONDITIONAL_VALUE.search, walk_strings(values))):
        yield source.make_gap(
            unsupported("a value is a template that may depend on the cluster"), code, inputs, code
        )


def check_opaque_files(source: Source, chart_files: Iterable[str], build: ChartBuild) -> Iterator[Gap]:
    """Yield a gap for the files of a local chart whose effect we cannot check.

    We do not check the templates in an archive. Nor can we tell whether Flux or Argo CD sees the same files
    as we did, if the chart has a `.helmignore`, a backslash in a file's name, or a file that our build
    skipped.
    """
    opaque = [
        path
        for path in chart_files
        if path.endswith((".tgz", ".helmignore")) or "\\" in path or path not in build.inputs
    ]
    if opaque:
        yield source.make_gap(
            unsupported("this part of the chart cannot be checked"), _read_code(source, opaque), opaque
        )


def check_conditions(source: Source, release: Release, templates: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap if we built a chart with its defaults, and the user's values may print other objects."""
    conditional = [path for path in templates if _CONDITION.search(source.checkout.peek(path))]
    # A release has no name if nothing in the repository installs the chart.
    if conditional and release.name is None:
        error = unsupported(
            "this template has conditions, and nothing says with which name and values it is installed",
            "list the chart with its `release` and `values` in `spec.entrypoints` of kagent-render.yaml",
        )
        granting = [path for path in conditional if _may_grant(source.checkout.peek(path))]
        gap = source.make_gap(
            error, _read_code(source, conditional), conditional, _read_code(source, granting)
        )
        yield replace(
            gap,
            listing={
                "chart": release.chart or ".",
                "release": "release",
                "namespace": release.namespace,
                "values": [],
            },
        )


def _read_code(source: Source, paths: Iterable[str]) -> list[bytes]:
    return [_without_prompt_text(source.checkout.peek(path)) for path in paths]


def _may_grant(template: bytes) -> bool:
    """Return whether a template may print a kagent object, a role or a binding."""
    kinds = re.findall(rb"(?m)^kind: *(.*)", template)
    # With `kind: {{ .Values.kind }}`, or with no `kind` of its own, it may print anything.
    may_be_role = not kinds or any(b"Role" in kind or b"{{" in kind for kind in kinds)
    return may_be_role or mentions_compiled_version(template)


def _without_prompt_text(template: bytes) -> bytes:
    """Return a template without the plain-text lines of its prompts, which can change nothing else."""

    def keep_code(prompt: re.Match[bytes]) -> bytes:
        key, *lines = prompt[0].split(b"\n")
        code = [line for line in lines if _NOT_PLAIN_TEXT.search(line)]
        # A line could leave the prompt if it is part of an action, or if `-}}` removes its indentation.
        is_plain = all(line.count(b"{{") == line.count(b"}}") and b"-}}" not in line for line in code)
        return b"\n".join((key, *code, b"")) if is_plain else prompt[0]

    return _PROMPT.sub(keep_code, template)
