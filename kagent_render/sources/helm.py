"""Render a chart from the repository with `helm template`, without downloading anything."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_list
from kagent_render.common.fs import ReadError
from kagent_render.manifests.config import EntryPointConfig, RenderConfig
from kagent_render.manifests.objects import (
    PRIMARY_KINDS,
    find_config_map_names,
    get_field,
    is_input,
    is_primary,
)
from kagent_render.sources.built import (
    BuildError,
    SourceTrace,
    build_diagnostic,
    parse_built,
    with_default_namespace,
)
from kagent_render.sources.checkout import CHART_FILE, Checkout, is_within, resolve_path
from kagent_render.sources.parsing import may_contain_input
from kagent_render.sources.programs import COPY, cache_build, run_builder

_SOURCE: Final = re.compile(r"# Source: (.*)")
_ERROR_POSITION: Final = re.compile(r"([\w./-]+/templates/[\w./-]+)(?::(\d+))?")
_ERROR_DETAIL: Final = re.compile(
    r"(?:>|execution error at \(.*?\)|JSON):\s++(?!error calling include:|nil pointer|yaml: line \d)(.*)",
    re.DOTALL,
)
"""Matches the last part of a Helm error message, which may quote a sensitive value."""
_MAX_CHARTS: Final = 200
_API_VERSIONS: Final = (
    "api.kagent.dev/v1alpha3",
    *(f"{group}/v1alpha3/{kind}" for group, kind in sorted(PRIMARY_KINDS) if group == "api.kagent.dev"),
)
"""The kagent 1.0 APIs to declare to Helm. Charts often omit their agents unless `.Capabilities` has them."""


@dataclass
class ChartBuild:
    """Builds one `helm` entry of `spec.entrypoints`, which is at `position` in the configuration.

    `inputs` collects the repository paths of the files that are read, even if the build then fails.
    `values` collects the repository paths of the entry point's values files. `texts` receives the YAML of
    every object.
    """

    checkout: Checkout
    config: RenderConfig
    entry: EntryPointConfig
    position: SourcePosition
    inputs: set[str] = field(default_factory=set)
    values: list[str] = field(default_factory=list)
    texts: list[str] = field(default_factory=list)
    _files: dict[str, bytes] = field(default_factory=dict)
    _sources: dict[str, str] = field(default_factory=dict)
    """Maps Helm's name for each file, such as `agents/templates/a.yaml`, to its repository path."""
    _chart_count: int = 0

    def run(self, directory: str, label: str) -> list[Document]:
        """Return the objects of the chart in `directory` that the renderer uses, or raise `BuildError`."""
        chart = self._read_chart(directory, self.position)
        name = str(chart.value.get("name"))
        namespace = self.entry.namespace or self.config.namespace
        # Schema validation is skipped because a schema can refer to URLs and to files on the machine.
        arguments = ["--skip-schema-validation", "--include-crds", f"--namespace={namespace or 'default'}"]
        arguments.append(f"--api-versions={','.join(_API_VERSIONS)}")
        if self.config.kube_version:
            arguments.append(f"--kube-version={self.config.kube_version}")
        try:
            self._copy_chart(chart, "chart", name)
            for index, values in enumerate(self.entry.values):
                self.values.append(self._find_values(directory, values))
                self._copy(self.values[-1], f"values-{index}.yaml")
                arguments.append(f"--values={COPY}/values-{index}.yaml")
        except ReadError as error:
            raise _error(self.position, error.message, "make the file readable") from None
        arguments += ["--", self.entry.release or name, f"./{COPY}/chart"]
        first, second = (list(self._render([*mode, *arguments], chart)) for mode in ((), ("--is-upgrade",)))
        _require_same(first, second)
        _require_same(second, first)
        return [
            SourceTrace(self.checkout, with_default_namespace(it, namespace), entrypoint=label).attach()
            for it in first
        ]

    def _read_chart(self, directory: str, position: SourcePosition) -> Document:
        path = posixpath.join(directory, CHART_FILE)
        self.inputs.add(path)
        self._chart_count += 1
        if self._chart_count > _MAX_CHARTS:
            raise _error(position, "the chart depends on itself or on too many charts", "remove a dependency")
        if not (documents := self.checkout.documents(path)):
            message = f"`{self.checkout.to_project(path)}` is missing or invalid"
            raise _error(position, message, "use the path of a chart directory in this repository")
        return documents[0]

    def _copy(self, path: str, target: str) -> None:
        self.inputs.add(path)
        self._files[target] = self.checkout.read(path)

    def _copy_chart(self, chart: Document, target: str, name: str) -> None:
        """Copy a chart, and put its `file://` dependencies where `helm dependency build` would."""
        directory = posixpath.dirname(self.checkout.to_repository(chart.path))
        for link in self.checkout.links(directory):
            position = SourcePosition(self.checkout.to_project(link), 1, 1)
            raise _error(
                position, "symbolic links in a chart are not supported", "replace the link with a copy"
            )
        output = self.checkout.to_repository(self.config.output)
        paths = (path for path in self.checkout.files(directory) if not is_within(path, output))
        files = {path[len(directory) :].lstrip("/"): path for path in paths}
        for index, dependency in enumerate(as_list(chart.value.get("dependencies"))):
            position = chart.position(("dependencies", index))
            child, repository = (str(get_field(dependency, key) or "") for key in ("name", "repository"))
            packaged = [it for it in files if re.match(rf"charts/{re.escape(child)}(/|-v?\d.*\.tgz$)", it)]
            local = resolve_path(directory, repository.removeprefix("file://"))
            if repository.startswith("file://") and local is not None:
                # A packaged copy is usually ignored by Git, and may be out of date.
                files = {key: path for key, path in files.items() if key not in packaged}
                alias = get_field(dependency, "alias") or child
                copy = f"{target}/charts/local-{local.replace('/', '-')}"
                self._copy_chart(self._read_chart(local, position), copy, f"{name}/charts/{alias}")
            elif repository and not packaged:
                message = f"the chart depends on `{sanitize_text(child)}`, which is not in the Git repository"
                hint = "run `helm dependency build`, and commit the `charts` directory"
                raise _error(position, message, hint, Reason.BUILD_UNSUPPORTED)
        for relative, path in files.items():
            self._copy(path, f"{target}/{relative}")
            self._sources[f"{name}/{relative}"] = path

    def _find_values(self, directory: str, name: str) -> str:
        for base in (self.checkout.root, directory):
            if (path := resolve_path(base, name)) and self.checkout.exists(path):
                return path
        message = f"the values file `{sanitize_text(name)}` is not in the repository"
        raise _error(self.position, message, "use a path relative to the project or to the chart")

    def _render(self, arguments: list[str], chart: Document) -> Iterator[Document]:
        command = "helm", arguments, self._files, self.position
        self.texts = cache_build(self.checkout.builds, *command, lambda: run_builder(*command, self._explain))
        for text in self.texts:
            if may_contain_input(text.encode()):
                source = self._sources.get(match[1]) if (match := _SOURCE.match(text)) else None
                yield from filter(
                    is_input, parse_built(text, self.checkout.to_project(source) if source else chart.path)
                )

    def _explain(self, errors: str) -> tuple[str, SourcePosition]:
        message = errors.split("Error: ", 1)[-1].partition("Use --debug")[0].strip()
        if detail := _ERROR_DETAIL.search(message):
            # The detail may quote a secret value. Keep it only if it is a string literal in a template,
            # such as the message passed to `required`.
            templates = (content for name, content in self._files.items() if "/templates/" in name)
            if not any(f'"{detail[1]}"'.encode() in content for content in templates):
                message = message[: detail.start(1)].rstrip().removesuffix(":")
        if (match := _ERROR_POSITION.search(message)) and match[1] in self._sources:
            return message, SourcePosition(
                self.checkout.to_project(self._sources[match[1]]), int(match[2] or 1), 1
            )
        return message, self.position


def _require_same(first: list[Document], second: list[Document]) -> None:
    """Reject a chart whose agents differ between two builds, because their locks would always be stale."""
    used, values = find_config_map_names(first), {it.ref: it.value for it in second}
    for document in {it.ref: it for it in first}.values():
        again = values.get(document.ref, {})
        differs = any(document.value.get(key) != again.get(key) for key in ("spec", "data"))
        if differs and (is_primary(document) or document.ref.name in used):
            message = (
                f"this Helm template produces a different {document.ref.kind} on each install or upgrade"
            )
            hint = "remove `.Release.IsInstall`, `.Release.IsUpgrade` and functions such as `now` from it"
            raise _error(SourcePosition(document.path, 1, 1), message, hint, Reason.BUILD_UNSUPPORTED)


def _error(
    position: SourcePosition, message: str, hint: str, reason: Reason = Reason.BUILD_FAILED
) -> BuildError:
    return BuildError(build_diagnostic(reason, position, message, hint))
