"""Find what may deploy agents by means that the renderer does not run, such as Terraform.

Each finding is a `Gap`, so a change to it is widening. All paths are relative to the repository.
"""

from __future__ import annotations

import fnmatch
import posixpath
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import product
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.common.fs import SkippedEntry, SkipReason
from kagent_render.common.values import group_by
from kagent_render.manifests.objects import get_field, get_list, is_primary, walk_fields, walk_strings
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.sources.builds.built import split_stream
from kagent_render.sources.builds.releases import is_kagent_chart
from kagent_render.sources.files.checkout import (
    CHART_FILE,
    Checkout,
    is_kustomization,
    parent_paths,
    resolve_path,
)
from kagent_render.sources.files.parsing import (
    find_opaque_content,
    mentions_agent,
    mentions_compiled_version,
    mentions_kagent,
    mentions_kagent_chart,
    parse_values,
)
from kagent_review.inventory.kinds.base import USE_THE_CLUSTER, Gap
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.references import is_agent, is_installation
from kagent_review.inventory.links.routes import pod_template
from kagent_review.inventory.units import (
    Unit,
    digest_units,
    normalize,
    split_code,
    split_commands,
    split_statements,
    split_values,
    strip_comments,
    without_tuning,
)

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
_HELM_ACTION: Final = re.compile(rb'\.(Values|Release)\.|\binclude "[^"]*" [.$]')
_CHART_VALUES: Final = re.compile(r"kagent|kagent-tools|kmcp|(k8s|helm|istio|kgateway|promql)-agent")
_ESCAPED_IMPORT: Final = re.compile(rb"""\bimport(str|bin)?\s*["'][^"'\n]*\\""")
_FILE_NAME: Final = re.compile(rb"[\w./-]+")
_NOT_VALUES: Final = ("mkdocs.yml", "mkdocs.yaml", "_test.yaml", "Chart-template.yaml")
"""Documentation, helm-unittest's suites, and the file from which kagent generates a `Chart.yaml`."""
_TERRAFORM: Final = (".tf", ".tofu", ".tfvars")
# The types of Terraform resource that put objects into a cluster, and those that give an account its rights.
_DEPLOYING_TYPE: Final = re.compile(
    r"helm|manifest|argocd|kustomiz|null_resource|terraform_data|deployment|ingress"
)
_IDENTITY_TYPE: Final = re.compile(r"iam|role|identity|service_account")
_ACCOUNT: Final = re.compile(r"(?i)service.?account|svc\.id\.goog|/sa/")
_KAGENT_ACCOUNT: Final = re.compile(r"(?i)(service.?accounts?(_name)?\W{1,8}|svc\.id\.goog\[|/ns/)kagent\b")
_INSTALLS_KAGENT: Final = re.compile(r"(?i)chart\w*\W+[\w./:-]*kagent(?!-crds)|kagent-dev/\w+/helm")
_CHANGES_KAGENT: Final = re.compile(
    r"\bkagent (install|deploy)\b|\bkubectl .*\bpatch (agent|modelconfig|(remote)?mcpserver)"
)
_GRANTING_COMMAND: Final = re.compile(r"(?i)rolebinding|\biam|identity|annotate")
_MESSAGE: Final = re.compile(
    r"@?(echo|printf|log\w*|info|warn)\b[^|&;>]*|cat (>&2 )?<<[^|>\n]*(>&2)?\n(?s:.*)"
)
_CONTEXT: Final = re.compile(r"(?i)(context|cluster_?name) ?[:?]?[ =] ?\S+")
_ASSIGNMENT: Final = re.compile(
    r"^(?:(?:export|local|readonly|for) )?(\w+)(?: ?[:?+]?=|: | in )|> ?(?:\S*/)?[${]*(?!null)([\w.-]+)"
)
_VARIABLE: Final = re.compile(
    r"\b(?:var|local|data\.\w+)\.[\w-]+|(?:(?<=\$)|(?<=\$[{(])|(?<=env\.)|(?<=\{\.))\w+|[\w.-]+\.(?:ya?ml|json)"
)
_REFERENCE: Final = re.compile(r"\b(?:data\.)?[a-z]+_\w+\.[\w-]+")
_PATH: Final = re.compile(r"(?<![\w./${}-])[\w./${}-]+\.\w+")
_SCAFFOLD: Final = re.compile(r"\$\{\{-? *(values|parameters)\.|\{\{-? *cookiecutter\.")
_SETTINGS_PATH: Final = re.compile(r"/etc/kagent/?|.*/controller\.yaml")

_LIST_THE_CHART: Final = (
    "list the chart and its values in `spec.entrypoints` of kagent-render.yaml, or use `--cluster`"
)
EXCLUDE_IT: Final = 'add `"!PATH"` to `spec.sources` in kagent-render.yaml'
_USE_MANIFESTS: Final = f"{USE_THE_CLUSTER}; if it deploys no agent, {EXCLUDE_IT}"
KAGENT_CHART: Final = "oci://ghcr.io/kagent-dev/kagent/helm/kagent"

Definitions = dict[tuple[str, str], list[Unit]]
"""The statements that define a name, by their directory and that name."""


class GapFinder:
    """Examines the files and objects that no build has accounted for.

    Args:
        checkout: The repository.
        unbuilt_files: The files that no build reads and that are not plain manifests.
        relevant: The files that agents and their dependencies are built from.
        reached: The objects that agents depend on.
    """

    def __init__(
        self,
        checkout: Checkout,
        unbuilt_files: Sequence[str],
        relevant: Collection[str],
        reached: Collection[Document],
    ) -> None:
        self._agent_files = {document.path for document in reached}
        self._reached = reached
        self._checkout = checkout
        self._unbuilt_files = unbuilt_files
        self._relevant = relevant
        self._directories = {parent for path in relevant for parent in parent_paths(path)}
        self._by_name = group_by(unbuilt_files, posixpath.basename)

    @cached_property
    def _accounts(self) -> set[frozenset[str]]:
        return set(_list_accounts(self._reached))

    def check_file(self, path: str) -> Gap | None:
        """Return a gap if an unreviewed file may define or configure an agent."""
        gap = self._check_file(path)
        # A scaffolding template deploys nothing. What it generates is reviewed when that is committed.
        if (
            gap
            and _SCAFFOLD.search(self._read_text(path))
            and path not in self._relevant
            and not _SCRIPT.search(path)
        ):
            message = "this is a scaffolding template, which deploys nothing"
            return replace(
                gap,
                reason=Reason.SOURCE_SKIPPED,
                message=message,
                remedy="review what it generates",
                grants=frozenset(),
            )
        return gap

    def _check_file(self, path: str) -> Gap | None:
        for program, pattern in _PROGRAMS.items():
            if pattern.search(path):
                return self._check_program(path, program)
        if not path.endswith(_MANIFEST_LIKE) and not _SCRIPT.search(path):
            return None
        data = self._read(path)
        if problem := find_opaque_content(data):
            return self._check_opaque_file(path, problem)
        if path.endswith(MANIFEST_SUFFIXES) and _is_commented_out(data):
            return None
        may_run_commands = _SCRIPT.search(path) or _HELM_COMMAND.search(data)
        if may_run_commands and (gap := self._check_script(path)):
            return gap
        if self._is_chart_test(path):
            return None
        return (
            self._check_unbuilt_objects(path)
            or self._check_values_file(path)
            or self._check_invalid_manifest(path)
        )

    def _check_opaque_file(self, path: str, problem: str) -> Gap | None:
        """Return a gap for a file that cannot be searched, if its location says that it matters."""
        if path not in self._relevant and posixpath.dirname(path) not in self._directories:
            return None
        may_configure_kagent = mentions_kagent(path.encode()) and "secret" not in path
        units = [self._read(path)] if may_configure_kagent else []
        return self._gap(path, f"this file {problem}", _USE_MANIFESTS, units=units)

    def _is_chart_test(self, path: str) -> bool:
        """Return whether a file is a suite of helm-unittest, which only quotes expected objects."""
        if not path.endswith("_test.yaml"):
            return False
        suites = self._checkout.documents(path)
        return bool(suites) and all("tests" in suite.value and not suite.ref.kind for suite in suites)

    def _check_unbuilt_objects(self, path: str) -> Gap | None:
        """Return a gap for a script or a template with kagent objects. It can apply them itself."""
        data = self._read(path)
        # Dropping NUL bytes finds the objects in UTF-16 too.
        if not mentions_compiled_version(data) or b"apiVersion" not in data.replace(b"\0", b""):
            return None
        unbuilt = self._gap(path, "this file has kagent objects that nothing builds", _USE_MANIFESTS)
        return replace(self._check_syntax(path) or unbuilt, grants=digest_units(self._list_documents(path)))

    def _check_values_file(self, path: str) -> Gap | None:
        """Return a gap for Helm values that somebody may pass to a chart by hand."""
        data = self._read(path)
        units = []
        if self._is_kagent_values(path):
            # A manifest in kagent's directory is no values file, but one that is invalid breaks the build.
            if re.search(rb"(?m)^apiVersion:", data) and (gap := self._check_syntax(path)):
                return replace(gap, grants=digest_units([data]))
            if not path.endswith(_NOT_VALUES):
                units = split_values(self._read_layers(path))
        else:
            # The values of another chart are listed if they mention kagent, but they grant nothing.
            is_values = "values" in path.lower() and not path.startswith(".")
            if not is_values or not mentions_kagent(f"{path} {self._read_text(path)}".encode()):
                return None

        values, listing = parse_values(data), None
        names = [*re.split("[/.]|-values", path), *as_mapping(values)]
        if any(_CHART_VALUES.fullmatch(name) for name in names):
            listing = {"chart": KAGENT_CHART, "namespace": "kagent", "values": [path]}
        remedy = f"{_LIST_THE_CHART}; if nothing uses it, {EXCLUDE_IT}"
        gap = self._gap(path, "nothing in the repository builds this file", remedy, units=units)
        return replace(gap, content=values, restricts=True, listing=listing)

    def _check_invalid_manifest(self, path: str) -> Gap | None:
        """Return a gap for a manifest that concerns agents and that we cannot parse.

        Flux and Argo CD accept some YAML that we reject, and a deploy script may fill in placeholders.
        """
        data = self._read(path)
        if not path.endswith((".yaml", ".yml")) or b"apiVersion" not in data:
            return None
        if self._checkout.documents(path) or not re.search(rb"(?m)^[^#\n]*kind", data):
            return None
        if not (path in self._relevant or mentions_kagent(data) or self._list_documents(path)):
            return None
        gap = self._check_syntax(path) or self._gap(path, "this manifest is not valid", _USE_MANIFESTS)
        return replace(gap, grants=digest_units(self._list_documents(path)))

    def _is_related(self, text: str) -> bool:
        """Return whether a text without comments has kagent's objects or chart, or an account on a path."""
        if mentions_compiled_version(text.encode(errors="replace")) or _INSTALLS_KAGENT.search(text):
            return True
        words = set(re.findall(r"[\w-]+", text)) if _ACCOUNT.search(text) else set()
        return bool(_KAGENT_ACCOUNT.search(text)) or any(account <= words for account in self._accounts)

    def _list_documents(self, path: str) -> list[bytes]:
        """Return the related documents of a manifest, or of a template of one."""
        is_own_chart = is_kagent_chart(self._checkout.find_chart(path) or "")
        return [
            text.encode()
            for text in split_stream(self._read_text(path))
            if is_own_chart or self._is_related(text)
        ]

    def _check_syntax(self, path: str) -> Gap | None:
        if "/templates/" in f"/{path}" and _HELM_ACTION.search(self._read(path)):
            return self._gap(
                path,
                "this is a Helm template, but no chart builds it",
                f"commit its `{CHART_FILE}`, or {EXCLUDE_IT}",
            )
        try:
            if path.endswith((".yaml", ".yml")):
                read_yaml(self._read(path))
        except YAMLInvalidError as error:
            message = f"this manifest is not valid YAML at line {error.line}"
            return replace(
                self._gap(path, message, f"correct it; if it is a template, {_USE_MANIFESTS}"),
                line=error.line,
            )
        return None

    def _check_program(self, path: str, program: str) -> Gap | None:
        directory = posixpath.dirname(path)
        # Argo CD runs the Jsonnet files beside the manifests, and code can spell "kagent" in many ways.
        is_beside_agents = program == "Jsonnet" and directory in self._directories
        units, used = self._digest_program(path, program)
        if not units and not is_beside_agents and not mentions_kagent(path.encode() + self._read(path)):
            return None
        # The gap covers the files that the program names, directly or through other files.
        files = [path]
        for file in files:
            files += [named for named in self._find_named(file, self._read(file)) if named not in files]
        # An escape sequence hides which file is imported, so it could be any of them.
        if any(_ESCAPED_IMPORT.search(self._read(file)) for file in files):
            files += self._unbuilt_files
        gap = self._gap(path, f"{program} is not read", _USE_MANIFESTS, files, units)
        return replace(gap, inputs=gap.inputs | used, content=[gap.content, gap.grants])

    def _digest_program(self, path: str, program: str) -> tuple[list[object], set[str]]:
        """Return the related units of a program, and the files that they use."""
        files: set[str] = set()
        if path.endswith(_TERRAFORM):
            return [
                self._expand(block, self._terraform, files)
                for block in self._related_blocks
                if block.path == path
            ], files
        parts = [[text] for text in split_stream(self._read_text(path))]
        if path.endswith(("sonnet", ".cue", ".hcl", ".pkl")):
            parts = [[word for word in split_code(self._read(path).decode(errors="replace")) if word != "\n"]]
        elif program == "Helmfile" and (documents := self._checkout.documents(path)):
            parts = []
            for document in documents:
                for release in get_list(document.value, "releases"):
                    alias = str(get_field(release, "chart")).partition("/")[0]
                    repositories = [
                        entry
                        for entry in get_list(document.value, "repositories")
                        if get_field(entry, "name") == alias
                    ]
                    shared = {**document.value, "releases": release, "repositories": repositories}
                    parts.append([repr(normalize(shared))])
        texts = [self._expand(Unit(path, words), {}, files) for words in parts]
        return [text for text in texts if self._is_related(text)], files

    @cached_property
    def _terraform(self) -> Definitions:
        """Terraform's blocks and values, by their module and the name that refers to them."""
        found: Definitions = defaultdict(list)
        modules = {posixpath.dirname(path) for path in self._unbuilt_files if path.endswith((".tf", ".tofu"))}
        for path in self._unbuilt_files:
            if not path.endswith(_TERRAFORM):
                continue
            module = next((parent for parent in parent_paths(path) if parent in modules), "")
            for words in split_statements(iter(split_code(self._read(path).decode(errors="replace")))):
                for key, definition in _list_terraform_definitions(path, module, words):
                    found[key].append(Unit(path, definition))
        return found

    @cached_property
    def _related_blocks(self) -> list[Unit]:
        """The Terraform blocks that deploy kagent or agents, or give rights to their accounts."""
        related, identities = [], {}
        for (module, name), blocks in self._terraform.items():
            if name.startswith(("var.", "local.")):
                continue
            for block in blocks:
                kind, text = name.rpartition(".")[0], self._expand(block, self._terraform, set())
                # A cluster or a bucket may be named after kagent, and that says nothing about agents.
                subject = text if _DEPLOYING_TYPE.search(kind) else ""
                if kind == "module":
                    subject = " ".join([name, *re.findall(r"source = \S+|\w+ =", block.text)])
                elif _IDENTITY_TYPE.search(kind):
                    subject, identities[block] = name, {(module, name)}
                    identities[block].update(
                        (module, used)
                        for used in _REFERENCE.findall(block.text)
                        if _IDENTITY_TYPE.search(used)
                        and "provider" not in used
                        and not used.startswith("data.")
                    )
                if self._is_related(text) or mentions_kagent(subject.encode()):
                    related.append(block)
        # A cloud role names the account, and its policies name only the role.
        for block in related:
            names = identities.get(block, set())
            related += [other for other in identities if other not in related and names & identities[other]]
        return related

    def _check_script(self, path: str) -> Gap | None:
        """Return a gap for the commands that install kagent, apply agents or give roles to their accounts."""
        commands = list(split_commands(path, self._read_text(path)))
        definitions: Definitions = defaultdict(list)
        for command in commands:
            for match in _ASSIGNMENT.finditer(command.text.partition("\n")[0]):
                definitions[posixpath.dirname(path), match[1] or match[2]].append(command)
        units, files = [], set[str]()
        for command in commands:
            data = command.text.encode()
            is_helm = _HELM_COMMAND.search(data)
            is_certain = _CHANGES_KAGENT.search(command.text) or (
                mentions_compiled_version(data) and b"apiVersion" in data
            )
            if _MESSAGE.fullmatch(command.text) or not (
                is_helm or is_certain or _GRANTING_COMMAND.search(command.text)
            ):
                continue
            used: set[str] = set()
            text = self._expand(command, definitions, used)
            if (
                is_certain
                or self._is_related(text)
                or (is_helm and mentions_kagent(_CONTEXT.sub("", text).encode()))
            ):
                # In a manifest or in a string of several lines, an object is not one command.
                is_fragment = command.text.lstrip("-\"' ").startswith("apiVersion")
                units += self._list_documents(path) if is_fragment else [text.encode()]
                files |= used
        if not units:
            return None
        remedy = _LIST_THE_CHART if _propose_listing(units, ()) else _USE_MANIFESTS
        gap = self._gap(path, "this file has a command for kagent that is not run", remedy, files, units)
        # A script does much else. Only these commands count, unless it also writes values or manifests.
        data = self._read(path)
        return gap if b"<<" in data or mentions_compiled_version(data) else replace(gap, content=gap.grants)

    def _expand(self, start: Unit, definitions: Definitions, files: set[str]) -> str:
        """Return a unit's text with the variables and files that it uses, and add their paths to `files`."""
        units, texts = [start], []
        for unit in units:
            files.add(unit.path)
            # A file counts by its content, so that it can be moved.
            text = unit.text
            for name in dict.fromkeys(_PATH.findall(text)):
                for path in self._find_named(unit.path, name.encode()):
                    files.add(path)
                    text = (
                        text.replace(name, "FILE") + f" {[*map(without_tuning, self._read_layers(path))]!r}"
                    )
            texts.append(text)
            for name in _VARIABLE.findall(text):
                found = definitions.get((posixpath.dirname(unit.path), name), ())
                units += [definition for definition in found if definition not in units]
        return " ".join(texts)

    def _find_named(self, origin: str, text: bytes) -> list[str]:
        """Return the unbuilt files that a text names. Of namesakes, take those nearest `origin`."""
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
        if "values" in path.lower() and (
            mentions_kagent("/".join(path.split("/")[-2:]).encode())
            or any(map(is_kagent_chart, path.split("/")))
            or self._is_related(self._read_text(path))
        ):
            return True
        # Values are often named after their chart, as in `kagent.yaml` or `kagent/prod.yaml`.
        if any(map(is_kagent_chart, posixpath.splitext(path)[0].split("/")[-2:])):
            return bool(parse_values(data))
        # Values may be kept far from their chart, under any name. They then have only the chart's keys.
        return self._has_chart_keys(path)

    def _has_chart_keys(self, path: str) -> bool:
        """Return whether a file's keys are those of kagent's chart, or of a local chart with agents."""
        for document in self._checkout.documents(path):
            keys = document.value.keys()
            if _names_kagent_chart(document) or any(map(_CHART_VALUES.fullmatch, keys)):
                return True
            if get_field(document.value, "config", "runtimeDefaults"):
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
            [target] if target and target in self._unbuilt_files else [],
        )
        content = [gap.content, entry.target, entry.commit]
        # A build would follow it, or it is known to lead to agents.
        is_related = (
            entry.path in self._relevant
            or mentions_kagent(entry.path.encode())
            or self._list_documents(target or "")
        )
        return replace(
            gap,
            reason=Reason.SOURCE_UNREADABLE,
            content=content,
            grants=digest_units([content] if is_related else []),
        )

    def check_object(self, document: Document, objects: Iterable[Document]) -> Gap | None:
        """Return a gap if a controller that we do not imitate turns an object into agents."""
        if document.ref.kind == "ApplicationSet":
            return self._check_application_set(document)
        if document.ref.kind == "ResourceSet":
            return self._check_resource_set(document, objects)
        if _embeds_agents(document) or _is_agent_of_another_product(document):
            body = dict(document.value, metadata=None)
            return self._describe_generator(document, units=[[body, []]])
        return None

    def _check_application_set(self, document: Document) -> Gap | None:
        patterns = list(_list_path_patterns(document))
        directories = [directory for directory in self._directories if directory]
        is_near = any(fnmatch.filter([*self._relevant, *directories], pattern) for pattern in patterns)
        if not is_near and not mentions_kagent(repr(document.value).encode()):
            return None
        files = self._list_generator_files(patterns)
        agent_directories = [parent for path in self._agent_files for parent in parent_paths(path) if parent]
        # It deploys other applications, so only kagent's own files can grant anything.
        if not _selects_agents(patterns, agent_directories):
            contents = [self._read(path) for path in files if _names_kagent(path)]
            return self._describe_generator(document, contents, files)

        # If the template names the agents' own files, each directory stands for a cluster.
        template = replace(document, value={"spec": get_field(document.value, "spec", "template")})
        is_per_cluster = _selects_agents(_list_path_patterns(template), agent_directories)
        own_directories = [] if is_per_cluster else [*agent_directories, *directories]
        body = _without_other_applications(dict(document.value, metadata=None), own_directories)
        return self._describe_generator(document, [body, *map(self._read, files)], files)

    def _list_generator_files(self, patterns: Iterable[str]) -> list[str]:
        """Return the files that an ApplicationSet's generators and releases read."""
        files = []
        for pattern in patterns:
            if not pattern.endswith(MANIFEST_SUFFIXES):
                continue
            is_shared = "*" not in posixpath.dirname(pattern)
            for path in fnmatch.filter(self._unbuilt_files, pattern):
                # A file in the directory of another application does not count.
                is_near = posixpath.dirname(path) in self._directories
                if is_shared or is_near or mentions_kagent(path.encode() + self._read(path)):
                    files.append(path)
        return files

    def _check_resource_set(self, document: Document, objects: Iterable[Document]) -> Gap | None:
        body = dict(document.value, metadata=None)
        # Its inputs may supply the name of the chart or the account.
        providers = _find_input_providers(document, objects)
        inputs = [provider.value.get("spec") for provider in providers]
        text = repr(normalize([body, inputs]))
        may_install_kagent = "HelmRelease" in text and mentions_kagent(text.encode())
        if not self._is_related(text) and not may_install_kagent:
            return None
        return self._describe_generator(document, [[body, sorted(digest_units(inputs))]], providers=providers)

    def _describe_generator(
        self,
        document: Document,
        units: Sequence[object],
        files: Sequence[str] = (),
        providers: Sequence[Document] = (),
    ) -> Gap:
        """Return the gap of an object that creates others, from some `files` or input `providers`."""
        # A Backstage template only proposes files, which are reviewed when they are committed.
        if document.ref.group == "scaffolder.backstage.io":
            units = []
        message = f"the objects that this {sanitize_text(document.ref.kind)} creates are not built"
        paths = [*files, *(provider.path for provider in providers)]
        gap = self._gap(document.path, message, USE_THE_CLUSTER, paths, units)
        inputs = [provider.value.get("spec") for provider in providers]
        content = [dict(document.value, metadata=None), inputs, *map(self._read, files)]
        return replace(gap, content=content, line=document.position(("kind",)).line)

    def _read_layers(self, path: str) -> list[object]:
        """Return the YAML documents of a file, or else its text without comments."""
        content = normalize(self._read(path))
        return content if isinstance(content, list) else [content]

    def _read_text(self, path: str) -> str:
        return strip_comments(self._read(path).replace(b"\0", b"").decode(errors="replace"))

    def _read(self, path: str) -> bytes:
        return self._checkout.read_any(path) or b""

    def _gap(
        self, path: str, message: str, remedy: str, files: Iterable[str] = (), units: Iterable[object] = ()
    ) -> Gap:
        inputs, units = sorted({path, *files}), list(units)
        return Gap(
            path,
            Reason.BUILD_UNSUPPORTED,
            message,
            remedy,
            frozenset(inputs),
            list(map(self._read, inputs)),
            grants=digest_units(units),
            listing=_propose_listing(units, [file for file in inputs if file != path]),
        )


def _is_commented_out(data: bytes) -> bool:
    # Beyond ASCII, YAML has other line breaks, which could end a comment.
    if not data.isascii():
        return False
    return all(line.lstrip().startswith(b"#") or line.strip() in (b"", b"---") for line in data.splitlines())


def _list_terraform_definitions(
    path: str, module: str, words: list[str]
) -> Iterator[tuple[tuple[str, str], list[str]]]:
    """Yield the module and name of each thing that a top-level statement defines, with its words."""
    start = words.index("{") if "{" in words else 1
    kind, *labels = (word.strip('"') for word in words[: start or 1])
    body = {statement[0]: statement for statement in split_statements(iter(words[start + 1 : -1]))}
    if path.endswith(".tfvars"):
        yield (module, f"var.{kind}"), words
    elif kind == "variable":
        yield (module, ".".join(["var", *labels])), body.get("default", [])
    elif kind == "resource":
        yield (module, ".".join(labels)), words
    elif kind not in ("locals", "output", "terraform", "provider", "moved"):
        yield (module, ".".join([kind, *labels])), words

    if kind == "locals":
        for name, statement in body.items():
            yield (module, f"local.{name}"), statement
    elif kind == "module":
        # The arguments of a module are the values of the variables in its directory.
        directory = resolve_path(module, body.get("source", [""])[-1].strip('"')) or ""
        for name, statement in body.items():
            yield (directory, f"var.{name}"), statement


def _selects_agents(patterns: Iterable[str], agent_directories: list[str]) -> bool:
    """Return whether one of an ApplicationSet's paths names kagent, or matches a directory with agents."""
    return any(_names_kagent(pattern) or fnmatch.filter(agent_directories, pattern) for pattern in patterns)


def check_installer(installer: Document, checkout: Checkout) -> Iterator[Gap]:
    """Yield a gap for each chart, other than kagent's, that a configuration of `kagent install` sets up.

    Substrate's values decide where traces go, and how egress is enforced. Its charts are not built.
    """
    # Deleting a section restores the defaults of its chart, which is installed anyway.
    sections = {"substrate": {}, "atelet": {}, **as_mapping(installer.value.get("install"))}
    for name, section in sections.items():
        if name == "kagent" or not isinstance(section, dict | None):
            continue
        options = dict(section or {})
        listed = [*as_list(options.pop("valuesFiles", None)), *as_list(options.pop("values_files", None))]
        files = [resolve_path(posixpath.dirname(installer.path), str(file)) or str(file) for file in listed]
        # A file that is not in Git counts by its name.
        layers = [parse_values(checkout.peek(file)) if checkout.exists(file) else file for file in files]
        yield Gap(
            installer.path,
            Reason.BUILD_UNSUPPORTED,
            f"the chart of `install.{sanitize_text(name)}` is not built",
            "read the diff of its values",
            frozenset([installer.path, *filter(checkout.exists, files)]),
            [name, options, layers],
            grants=digest_units([[name, options, *filter(None, map(without_tuning, layers))]]),
            line=installer.position(("install", name)).line,
            hides_no_ability=True,
        )


def check_settings(document: Document, graph: ObjectGraph, checkout: Checkout) -> Gap | None:
    """Return a gap if a ConfigMap's `controller.yaml` is invalid, or kagent mounts one that is unknown."""
    at, paths = ("data", "controller.yaml"), {document.path}
    containers = get_list(pod_template(document), "spec", "containers")
    if document.ref.kind == "ConfigMap":
        content = parse_values(str(get_field(document.value, *at) or "").encode(errors="replace"))
        if isinstance(content, dict | None):
            return None
        problem = "is not a YAML mapping"
    elif is_installation(document) and any(map(_SETTINGS_PATH.fullmatch, walk_strings(containers))):
        if any(get_field(part.value, *at) is not None for part in graph.list_configuration(document)):
            return None
        # Parsing drops the content of a Secret, so only the raw file shows that the settings changed.
        volumes, files = get_list(pod_template(document), "spec", "volumes"), set[str]()
        for name, kind in product(walk_strings(volumes), ("Secret", "ConfigMap")):
            files.update(part.path for part in graph.find(kind, document.ref.namespace, name))
        content = [volumes, *(repr(checkout.read_any(path)) for path in sorted(files))]
        problem, paths = "is in a Secret or was not found", paths | files
    else:
        return None
    return Gap(
        document.path,
        Reason.SOURCE_UNREADABLE,
        f"kagent's `controller.yaml` {problem}",
        "keep the controller's settings as valid YAML in the `data` of a ConfigMap in this repository",
        frozenset(paths),
        content,
        grants=digest_units([content]),
        line=document.position(at).line,
    )


def _propose_listing(units: Iterable[object], files: Iterable[str]) -> dict[str, object] | None:
    """Return `Gap.listing`, with the version and the namespace that a command or a block seems to give."""
    for text in filter(mentions_kagent_chart, map(str, units)):
        version = re.search(r"(?i)(?:version|revision|default)\W+v?(\d+\.\d+\.\d+[\w.-]*)", text)
        namespace = re.search(r"""(?i)(?:namespace| -n)['" =:-]+(?-i:([a-z][a-z0-9-]*+))(?![._])""", text)
        return {
            "chart": KAGENT_CHART,
            **({"version": version[1]} if version else {}),
            "namespace": namespace[1] if namespace else "kagent",
            "values": [file for file in files if file.endswith(MANIFEST_SUFFIXES)],
        }
    return None


def _list_accounts(reached: Iterable[Document]) -> Iterator[frozenset[str]]:
    """Yield the name of each account on an agent's path, together with its namespace if that is known."""
    for document in reached:
        ref = document.ref
        names = [text for field, text in walk_fields(document.value) if field[-1] == "serviceAccountName"]
        # kagent and kmcp create an account with the name of the agent or server.
        if ref.name and (is_agent(document) or ref.kind in ("ServiceAccount", "MCPServer")):
            names.append(ref.name)
        yield from (frozenset((name, ref.namespace or name)) for name in names)


def _find_input_providers(resource_set: Document, objects: Iterable[Document]) -> list[Document]:
    """Return the providers that a ResourceSet names or may select. `matchExpressions` selects them all."""
    found = []
    for provider in (document for document in objects if document.ref.kind == "ResourceSetInputProvider"):
        labels = as_mapping(get_field(provider.value, "metadata", "labels"))
        for entry in get_list(resource_set.value, "spec", "inputsFrom"):
            wanted = as_mapping(get_field(entry, "selector", "matchLabels"))
            if get_field(entry, "name") in (None, provider.ref.name) and wanted.items() <= labels.items():
                found.append(provider)
    return found


def _names_kagent(value: object) -> bool:
    return mentions_kagent(ascii(value).encode())


def _without_other_applications(value: object, deployed: Sequence[str], key: str = "") -> object:
    """Keep only an ApplicationSet's entries for kagent, and for the `deployed` directories if any."""
    if isinstance(value, dict):
        return {name: _without_other_applications(item, deployed, name) for name, item in value.items()}
    if key == "directories" and deployed and isinstance(value, list):
        related = []
        for item in value:
            pattern = re.sub(r"\{\{.*?\}\}", "*", str(get_field(item, "path")))
            if _names_kagent(item) or fnmatch.filter(deployed, pattern):
                related.append(item)
        return related
    if isinstance(value, list):
        own = [item for item in value if key == "elements" and _names_kagent(item)]
        return own or [_without_other_applications(item, deployed) for item in value]
    return value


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
            # A list of versions names the chart too, but does not say where or how to install it.
            keys = [key for at, _ in walk_fields(document.value) for key in at]
            return field[0] in ("spec", "chart") or bool(re.search("(?i)namespace|values|release", str(keys)))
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
