"""Find what may deploy agents by means that the renderer does not run, such as Terraform.

Each finding is a `Gap`, so a change to it fails the gate. All paths are relative to the repository.
"""

from __future__ import annotations

import fnmatch
import posixpath
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.common.fs import SkippedEntry, SkipReason
from kagent_render.manifests.objects import get_field, is_primary, walk_fields, walk_strings
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.sources.checkout import CHART_FILE, Checkout, is_kustomization, parent_paths
from kagent_render.sources.kinds import Gap
from kagent_render.sources.parsing import (
    find_opaque_content,
    mentions_agent,
    mentions_compiled_version,
    mentions_kagent,
    parse_values,
)
from kagent_render.sources.releases import is_kagent_chart

_PROGRAMS: Final = {
    "Terraform": re.compile(r"\.(tf|tofu|tfvars|hcl|tftpl)(\.json)?$"),
    "Jsonnet": re.compile(r"\.(jsonnet|libsonnet)$"),
    "Helmfile": re.compile(r"helmfile.*\.(ya?ml|gotmpl)$"),
    "this kind of template": re.compile(
        r"\.(cue|k|nix|pkl|gotmpl)$|\.(ya?ml|json)\.(j2|jinja2?|te?m?pl|template|in|envsubst)$"
    ),
}
_SCRIPT: Final = re.compile(r"\.(sh|bash|mk|ps1|just)$|(^|/)(Makefile|[jJ]ustfile|Tiltfile)$")
_MANIFEST_LIKE: Final = (*MANIFEST_SUFFIXES, ".tpl", ".tmpl", ".template", ".j2")
_HELM_COMMAND: Final = re.compile(rb"(?i)\bhelm[)}]? +(?:\S+ +){0,4}?(?:install|upgrade)\b(?:.*\\\n)*.*")
_CHART_VALUES: Final = re.compile(r"kagent|kagent-tools|kmcp|(k8s|helm|istio|kgateway|promql)-agent")
_ESCAPED_IMPORT: Final = re.compile(rb"""\bimport(str|bin)?\s*["'][^"'\n]*\\""")
_FILE_NAME: Final = re.compile(rb"[\w./-]+")

_LIST_THE_CHART: Final = (
    "read the diff; to have it built, list the chart and its values in `spec.entrypoints`"
)
_USE_MANIFESTS: Final = "read the diff, or exclude the file in `spec.sources` if it deploys no agent"


class UnreadFinder:
    """Examines the files and objects that no build has accounted for.

    Args:
        checkout: The repository.
        unread: The files that no build reads and that are not plain manifests.
        relevant: The files that agents and their dependencies are built from.
    """

    def __init__(self, checkout: Checkout, unread: Sequence[str], relevant: Collection[str]) -> None:
        self._checkout = checkout
        self._unread = unread
        self._relevant = relevant
        self._directories = {parent for path in relevant for parent in parent_paths(path)}
        self._by_name: defaultdict[str, list[str]] = defaultdict(list)
        for path in unread:
            self._by_name[posixpath.basename(path)].append(path)

    def check_file(self, path: str) -> Gap | None:
        """Return a gap if an unread file may define or configure an agent."""
        for program, pattern in _PROGRAMS.items():
            if pattern.search(path):
                return self._check_program(path, program)
        if not path.endswith(_MANIFEST_LIKE) and not _SCRIPT.search(path):
            return None
        data = self._read(path)
        # We cannot search such a file for "kagent", so only its location says whether it matters.
        if problem := find_opaque_content(data):
            is_near = path in self._relevant or posixpath.dirname(path) in self._directories
            return self._gap(path, f"this file {problem}", _USE_MANIFESTS) if is_near else None
        if (
            all(line.lstrip().startswith(b"#") or line.strip() in (b"", b"---") for line in data.splitlines())
            and data.isascii()
            and path.endswith(MANIFEST_SUFFIXES)
        ):
            return None  # The file is commented out. Beyond ASCII, YAML has other line breaks.
        if commands := [command for command in _HELM_COMMAND.findall(data) if mentions_kagent(command)]:
            return self._check_script(path, commands)
        # A script or template can apply manifests itself. Dropping NUL bytes finds them in UTF-16 too.
        if mentions_compiled_version(data) and b"apiVersion" in data.replace(b"\0", b""):
            unbuilt = self._gap(path, "this file has kagent objects that nothing builds", _USE_MANIFESTS)
            return self._check_syntax(path) or unbuilt
        if self._is_kagent_values(path):
            gap = self._gap(path, "nothing in the repository builds this file", _LIST_THE_CHART)
            return replace(gap, content=parse_values(data), restricts=True)
        # Flux and Argo CD accept some YAML that we reject, and a deploy script may fill in placeholders.
        is_invalid = (
            path.endswith((".yaml", ".yml")) and b"apiVersion" in data and not self._checkout.documents(path)
        )
        if (
            is_invalid
            and re.search(rb"(?m)^[^#\n]*kind", data)
            and (path in self._relevant or mentions_kagent(data))
        ):
            return self._gap(path, "this manifest is not valid YAML", _USE_MANIFESTS)
        return None

    def _check_syntax(self, path: str) -> Gap | None:
        try:
            if path.endswith((".yaml", ".yml")):
                read_yaml(self._read(path))
        except YAMLInvalidError as error:
            message = f"this manifest is not valid YAML at line {error.line}"
            return self._gap(path, message, f"correct it; if it is a template, {_USE_MANIFESTS}")
        return None

    def _check_program(self, path: str, program: str) -> Gap | None:
        directory = posixpath.dirname(path)
        # Argo CD runs the Jsonnet files beside the manifests, and code can spell "kagent" in many ways.
        is_beside_agents = program == "Jsonnet" and directory in self._directories
        if not is_beside_agents and not mentions_kagent(path.encode() + self._read(path)):
            return None
        # The gap covers the files that the program names, directly or through other files.
        files = [path]
        for file in files:
            files += [named for named in self._find_named(file, self._read(file)) if named not in files]
        # An escape sequence hides which file is imported, so it could be any of them.
        if any(_ESCAPED_IMPORT.search(self._read(file)) for file in files):
            files += self._unread
        gap = self._gap(path, f"{program} is not read", _USE_MANIFESTS, files)
        # Terraform takes a variable's value from any file of the module.
        variables = set(re.findall(rb"\b(?:var|local)\.(\w+)", self._read(path)))
        module = [
            file
            for file in self._unread
            if posixpath.dirname(file) == directory and _PROGRAMS[program].search(file)
        ]
        return self._with_variables(gap, variables, module)

    def _check_script(self, path: str, commands: list[bytes]) -> Gap:
        text, data = b"\n".join(commands), self._read(path)
        files = self._find_named(path, text)
        gap = self._gap(
            path, "this file installs kagent with a command that is not run", _LIST_THE_CHART, files
        )
        # A script does much else. Only its Helm commands count, unless it also writes values or manifests.
        has_inline_files = b"<<" in data or mentions_compiled_version(data)
        gap = replace(gap, content=[data if has_inline_files else commands, *map(self._read, files)])
        return self._with_variables(gap, set(re.findall(rb"\$[{(]*(\w+)", text)), [path])

    def _with_variables(self, gap: Gap, names: Collection[bytes], files: Iterable[str]) -> Gap:
        """Add the definitions of some variables to a gap. Each is a line and the indented lines after it."""
        pattern = rb'(?m)^([ \t]*)((?:variable "|export )?(?:%b)\b.*\n?(?:\s*?^\1[ \t].*\n?)*)' % b"|".join(
            sorted(names)
        )
        for path in files if names else ():
            if definitions := re.findall(pattern, self._read(path)):
                gap = replace(gap, inputs=gap.inputs | {path}, content=[gap.content, definitions])
        return gap

    def _find_named(self, origin: str, text: bytes) -> list[str]:
        """Return the unread files that a text names. Of namesakes, take those nearest `origin`."""
        found: list[str] = []
        for word in dict.fromkeys(_FILE_NAME.findall(text)):
            steps = word.decode().split("/")
            ranks = {}
            for path in self._by_name.get(steps[-1], ()):
                ranks[path] = (
                    len(set(steps) & set(path.split("/"))),
                    len(set(parent_paths(path)) & set(parent_paths(origin))),
                )
            found += [
                path
                for path, rank in ranks.items()
                if rank == max(ranks.values()) and not path.endswith(".md")
            ]
        return found

    def _is_kagent_values(self, path: str) -> bool:
        """Return whether a file looks like Helm values for kagent's chart, or for a chart with agents."""
        if (path.endswith(".json") and "values" not in path) or is_kustomization(path):
            return False
        # Any YAML file in a chart with agents may be passed to `helm -f`.
        if any(
            posixpath.join(parent, CHART_FILE) in self._relevant
            for parent in parent_paths(path)
            if parent or "values" in path
        ):
            return True
        # Hidden directories hold the settings of CI and editors, which often mention kagent.
        if path.startswith("."):
            return False
        data = self._read(path)
        if "values" in path.lower() and mentions_kagent(path.encode() + re.sub(rb"(?m)^\s*#.*", b"", data)):
            return True
        # Values are often named after their chart, as in `kagent.yaml` or `kagent/prod.yaml`.
        if any(map(is_kagent_chart, posixpath.splitext(path)[0].split("/")[-2:])):
            return bool(parse_values(data))
        # Values may be kept far from their chart, under any name. They then have only the chart's keys.
        for document in self._checkout.documents(path):
            keys = document.value.keys()
            if _names_kagent_chart(document) or any(map(_CHART_VALUES.fullmatch, keys)):
                return True
            if keys and any(keys <= chart_keys for chart_keys in self._chart_keys):
                return True
        return False

    @cached_property
    def _chart_keys(self) -> list[set[str]]:
        """The top-level keys of the default values of each chart that defines agents."""
        charts = {
            self._checkout.find_chart(path)
            for path in self._relevant
            if mentions_agent(self._checkout.peek(path))
        }
        files = [posixpath.join(chart, "values.yaml") for chart in charts if chart is not None]
        return [set(as_mapping(parse_values(self._read(path)))) for path in files]

    def check_skipped(self, entry: SkippedEntry) -> Gap | None:
        """Return a gap for a link or submodule, which Flux and Argo CD follow but the renderer does not."""
        if entry.reason is SkipReason.FILE_LINK and not entry.path.endswith(MANIFEST_SUFFIXES):
            return None
        is_near = posixpath.dirname(entry.path) in self._directories or mentions_kagent(entry.path.encode())
        if not is_near:
            return None
        target = self._checkout.follow_link(entry.path)
        gap = self._gap(
            entry.path,
            f"this {entry.reason.value}",
            _USE_MANIFESTS,
            [target] if target and target in self._unread else [],
        )
        return replace(
            gap, reason=Reason.SOURCE_UNREADABLE, content=[gap.content, entry.target, entry.commit]
        )

    def check_object(self, document: Document) -> Gap | None:
        """Return a gap if a controller that we do not imitate turns an object into agents."""
        ref, files = document.ref, list[str]()
        if ref.kind == "ApplicationSet":
            patterns = list(_list_path_patterns(document))
            paths = [*self._relevant, *filter(None, self._directories)]
            if not mentions_kagent(repr(document.value).encode()) and not any(
                fnmatch.filter(paths, pattern) for pattern in patterns
            ):
                return None
            # Generators and releases read files. Those in the directory of another application do not count.
            for pattern in patterns:
                for path in (
                    fnmatch.filter(self._unread, pattern) if pattern.endswith(MANIFEST_SUFFIXES) else ()
                ):
                    if (
                        "*" not in posixpath.dirname(pattern)
                        or posixpath.dirname(path) in self._directories
                        or mentions_kagent(path.encode() + self._read(path))
                    ):
                        files.append(path)
        elif not _embeds_agents(document) and not _is_agent_of_another_product(document):
            return None
        message = f"the objects that this {sanitize_text(ref.kind)} creates are not built"
        gap = self._gap(document.path, message, "read the diff, and check what it does to agents", files)
        return replace(gap, content=[dict(document.value, metadata=None), *map(self._read, files)])

    def _read(self, path: str) -> bytes:
        return self._checkout.read_any(path) or b""

    def _gap(self, path: str, message: str, remedy: str, files: Iterable[str] = ()) -> Gap:
        inputs = sorted({path, *files})
        return Gap(
            path, Reason.BUILD_UNSUPPORTED, message, remedy, frozenset(inputs), list(map(self._read, inputs))
        )


def _list_path_patterns(application_set: Document) -> Iterator[str]:
    """Yield each string of an ApplicationSet as a pattern for the paths that it could name."""
    for text in walk_strings(application_set.value.get("spec")):
        pattern = posixpath.normpath(re.sub(r"^\$\w+/|^/|\.\./", "", re.sub(r"\{\{.*?\}\}", "*", text)))
        if text == pattern or pattern.strip("*/-"):  # A value that is all placeholders says nothing.
            yield pattern


def _names_kagent_chart(document: Document) -> bool:
    """Return whether a field such as `chart`, `chartName` or `chart.name` names kagent's chart."""
    for field, text in walk_fields(document.value):
        if is_kagent_chart(text) and re.search(r"(?i)chart(name|_ref|', 'name)?'\W*$", repr(field)):
            return True
    return False


def _embeds_agents(document: Document) -> bool:
    """Return whether an object has kagent's objects or chart inside it, as a ResourceSet can."""
    if (
        is_primary(document)
        or document.ref.kind == "CustomResourceDefinition"
        or "kagent" not in repr(document.value)
    ):
        return False
    body = replace(document, value={**document.value, "metadata": None})
    for field, text in walk_fields(body.value):
        if len(field) > 1 and field[-1] == "apiVersion":
            inner = replace(document, value=get_field(body.value, *field[:-1]))
            if (is_primary(inner) and "spec" in inner.value) or "kagent" in repr(inner.value.get("subjects")):
                return True
        elif mentions_agent(text.encode(errors="replace")):
            return True
    # A kind that is still a variable may become anything.
    is_disguised = "${" in f"{document.ref.kind}{document.ref.api_version}{list(document.value)}"
    return is_disguised or _names_kagent_chart(body)


def _is_agent_of_another_product(document: Document) -> bool:
    """Return whether another product, such as agentregistry, may deploy this object as a kagent agent."""
    if document.ref.kind != "Agent" or document.ref.group.endswith("kagent.dev"):
        return False
    return mentions_kagent(f"{document.path} {document.value!r}".encode(errors="replace"))
