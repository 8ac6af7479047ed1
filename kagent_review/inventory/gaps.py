"""Find the files and objects that may deploy agents in a way that the review cannot build.

The review can run kustomize and Helm, but a repository may also install kagent with Terraform, a shell script
or an ApplicationSet. If we ignored those, a pull request could give an agent any access and still pass. So
`search.py` passes everything that no build accounts for to this module, which reports each suspect as a *gap*
(see `Gap` in `kinds/base.py`). A gap affects the two gates differently:

- `--fail-on widening` fails if the gap's `content` changes, which is usually the whole file.
- `--fail-on risk` fails only if the gap has a new digest in its `grants`. There is one digest for each *unit*
  that concerns agents: a shell command, a Terraform block or a YAML document (see `units.py`).

For example, take a script that installs both Prometheus and kagent with Helm. Only the command for kagent is
a unit. Adding `--set rbac.clusterScoped=true` to it is a risk, but editing the other command is not.

We never run these files, so every check here is a heuristic that searches their text.
docs/reference/inputs.md lists the cases for users. All paths are relative to the repository.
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

# File names, which tell us which check applies to a file.

_PROGRAMS: Final = {
    # main.tf, prod.tfvars, terragrunt.hcl, main.tf.json
    "Terraform": re.compile(r"\.(tf|tofu|tfvars|hcl|tftpl)(\.json)?$"),
    "Jsonnet": re.compile(r"\.(jsonnet|libsonnet)$"),
    # helmfile.yaml, helmfile.d/kagent.yaml.gotmpl
    "Helmfile": re.compile(r"helmfile.*\.(ya?ml|gotmpl)$"),
    # agent.cue, agent.yaml.j2, values.yaml.tmpl
    "this kind of template": re.compile(
        r"\.(cue|k|nix|pkl|gotmpl)$|\.(ya?ml|json)\.(j2|jinja2?|te?m?pl|template|in|envsubst)$"
    ),
}
"""The languages that can generate manifests, each under the name that messages use. The first match wins."""
_TERRAFORM_SUFFIXES: Final = (".tf", ".tofu", ".tfvars")
"""The Terraform files that we split into blocks. The others are searched as a whole."""
_SCRIPT: Final = re.compile(r"\.(sh|bash|mk|ps1|just)$|(^|/)(Makefile|[jJ]ustfile|Tiltfile)$")
"""Matches the path of a file that runs commands, such as `hack/install.sh` or `Makefile`."""
_MANIFEST_LIKE: Final = (*MANIFEST_SUFFIXES, ".tpl", ".tmpl", ".template", ".j2")
_NOT_VALUES: Final = ("mkdocs.yml", "mkdocs.yaml", "_test.yaml", "Chart-template.yaml")
"""YAML files that can sit in a chart's directory but are not Helm values.

They are the documentation's settings, helm-unittest's suites, and the template of kagent's `Chart.yaml`.
"""

# Helm and other templates.

_HELM_ACTION: Final = re.compile(rb'\.(Values|Release)\.|\binclude "[^"]*" [.$]')
"""Matches what marks a Helm template, such as `.Values.image` or `include "labels" .`."""
_KAGENT_CHART_NAME: Final = re.compile(r"kagent|kagent-tools|kmcp|(k8s|helm|istio|kgateway|promql)-agent")
"""Matches the name of kagent's chart or of a subchart. A subchart's name is also a key in the values."""
_SCAFFOLD: Final = re.compile(r"\$\{\{-? *(values|parameters)\.|\{\{-? *cookiecutter\.")
"""Matches a placeholder of Backstage, `${{ values.name }}`, or of Cookiecutter, `{{ cookiecutter.name }}`."""
_PLACEHOLDER: Final = re.compile(r"\{\{.*?\}\}")
"""Matches a parameter in an ApplicationSet, such as `{{path.basename}}`."""

# Signs that a text in any language concerns kagent.

_INSTALLS_KAGENT: Final = re.compile(
    r"""(?ix)
      chart\w* \W+ [\w./:-]* kagent (?!-crds)  # chart = "kagent", but not the chart that only has CRDs
    | kagent-dev/\w+/helm                      # oci://ghcr.io/kagent-dev/kagent/helm
    """
)
_ANY_ACCOUNT: Final = re.compile(r"(?i)service.?account|svc\.id\.goog|/sa/")
"""Matches a sign that a text names some ServiceAccount, in the notation of Kubernetes or of a cloud."""
_KAGENT_ACCOUNT: Final = re.compile(
    r"""(?ix)
    ( service.?accounts? (_name)? \W{1,8}  # system:serviceaccount:kagent:tools
    | svc\.id\.goog\[                      # my-project.svc.id.goog[kagent/tools]
    | /ns/                                 # principal://.../ns/kagent/sa/tools
    ) kagent\b
    """
)

# Shell commands. Apart from `_HELM_COMMAND`, these only see commands as `split_commands` normalizes them.

_HELM_COMMAND: Final = re.compile(
    rb"""(?ix)
    \b helm [)}]? [ ]+       # helm, $(HELM) or ${HELM}
    (?: \S+ [ ]+ ){0,4}?     # a few global options, such as --kube-context prod
    (?: install | upgrade ) \b
    (?: .* \\\n )* .*        # the arguments, with any continuation lines
    """
)
_CHANGES_KAGENT: Final = re.compile(
    r"\bkagent (install|deploy)\b|\bkubectl .*\bpatch (agent|modelconfig|(remote)?mcpserver)"
)
"""Matches a command that certainly concerns agents, such as `kagent install` or `kubectl patch agent`."""
_GRANTING_COMMAND: Final = re.compile(r"(?i)rolebinding|\biam|identity|annotate")
"""Matches a command that may give an account rights, such as `kubectl create rolebinding` or `aws iam`."""
_PRINTS_MESSAGE: Final = re.compile(
    r"""(?x)
      @? (echo|printf|log\w*|info|warn) \b [^|&;>]*      # echo, without a pipe or a redirection
    | cat [ ] (>&2[ ])? << [^|>\n]* (>&2)? \n (?s:.*)    # cat <<EOF, if it prints to the terminal
    """
)
_CLUSTER_OPTION: Final = re.compile(r"(?i)(context|cluster_?name) ?[:?]?[ =] ?\S+")
"""Matches the choice of a cluster, such as `--kube-context kind-kagent` or `CLUSTER_NAME ?= kagent`."""
_ASSIGNMENT: Final = re.compile(
    r"""(?x)
      # Group 1 is a variable that is set: NAME=x, export NAME=x, NAME ?= x, NAME: x, or for NAME in x.
      ^ (?: (?:export|local|readonly|for) [ ] )? (\w+) (?: [ ]?[:?+]?= | :[ ] | [ ]in[ ] )
      # Group 2 is a file that is written: > /tmp/values.yaml or > $VALUES. It is never `null`.
    | > [ ]? (?:\S*/)? [${]* (?!null) ([\w.-]+)
    """
)

# Terraform.

_DEPLOYING_TYPE: Final = re.compile(
    r"helm|manifest|argocd|kustomiz|null_resource|terraform_data|deployment|ingress"
)
"""Matches a type of resource that can put objects into a cluster, such as `helm_release`."""
_IDENTITY_TYPE: Final = re.compile(r"iam|role|identity|service_account")
"""Matches a type of resource that can give an account its rights, such as `aws_iam_role`."""
_RESOURCE_REFERENCE: Final = re.compile(r"\b(?:data\.)?[a-z]+_\w+\.[\w-]+")
"""Matches a reference to another block, such as `aws_iam_role.tools` or `data.aws_region.current`."""

# The variables and files that a command or a block uses.

_VARIABLE: Final = re.compile(
    r"""(?x)
      \b (?: var | local | data\.\w+ ) \. [\w-]+                      # Terraform's var.name or local.name
    | (?: (?<=\$) | (?<=\$[{(]) | (?<=env\.) | (?<=\{\.) ) \w+        # $NAME, $(NAME), env.NAME or {{.NAME}}
    | [\w.-]+ \. (?: ya?ml | json )                                   # a file that the script may write
    """
)
_PATH_WITH_SUFFIX: Final = re.compile(r"(?<![\w./${}-])[\w./${}-]+\.\w+")
"""Matches a whole path, including its variables, such as `${path.module}/values.yaml`."""
_PATH_WORD: Final = re.compile(rb"[\w./-]+")
"""Matches any word that could be a path, such as `lib/agent.libsonnet`."""
_ESCAPED_IMPORT: Final = re.compile(rb"""\bimport(str|bin)?\s*["'][^"'\n]*\\""")
"""Matches an import of Jsonnet that has a backslash in its path, and so could spell any file name."""

_SETTINGS_PATH: Final = re.compile(r"/etc/kagent/?|.*/controller\.yaml")
"""Matches a path in a container that shows that kagent's controller reads a settings file."""

_LIST_THE_CHART: Final = (
    "list the chart and its values in `spec.entrypoints` of kagent-render.yaml, or use `--cluster`"
)
EXCLUDE_IT: Final = 'add `"!PATH"` to `spec.sources` in kagent-render.yaml'
_USE_MANIFESTS: Final = f"{USE_THE_CLUSTER}; if it deploys no agent, {EXCLUDE_IT}"
KAGENT_CHART: Final = "oci://ghcr.io/kagent-dev/kagent/helm/kagent"

Definitions = dict[tuple[str, str], list[Unit]]
"""Maps a directory and a name, such as `("infra", "var.region")`, to the statements that define the name."""


class GapFinder:
    """Looks for gaps among the files and objects that no build has accounted for.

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
        self._relevant_directories = {parent for path in relevant for parent in parent_paths(path)}
        self._by_name = group_by(unbuilt_files, posixpath.basename)

    @cached_property
    def _accounts(self) -> set[frozenset[str]]:
        return set(_list_accounts(self._reached))

    def check_file(self, path: str) -> Gap | None:
        """Return a gap if a file that no build reads may define or configure an agent."""
        gap = self._check_file_by_type(path)
        if gap is None:
            return None
        # A template for Backstage or Cookiecutter deploys nothing, and the files that it generates are
        # reviewed when somebody commits them. So it is still listed, but it is no risk. A placeholder must
        # not excuse a script or a build's input, because those take effect as they are.
        has_placeholder = _SCAFFOLD.search(self._read_text(path))
        if has_placeholder and path not in self._relevant and not _SCRIPT.search(path):
            message = "this is a scaffolding template, which deploys nothing"
            return replace(
                gap,
                reason=Reason.SOURCE_SKIPPED,
                message=message,
                remedy="review what it generates",
                grants=frozenset(),
            )
        return gap

    def _check_file_by_type(self, path: str) -> Gap | None:
        """Run the checks that suit a file's name and content, and return the first gap that one finds."""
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
        # A YAML file can run commands too, as a CI workflow does.
        if _SCRIPT.search(path) or _HELM_COMMAND.search(data):
            gap = self._check_script(path)
            if gap:
                return gap
        if self._is_chart_test(path):
            return None
        return (
            self._check_unbuilt_objects(path)
            or self._check_values_file(path)
            or self._check_invalid_manifest(path)
        )

    def _check_opaque_file(self, path: str, problem: str) -> Gap | None:
        """Return a gap for an encrypted file or a Git LFS pointer that is among the files of agents.

        We cannot search such a file, so only its path tells us whether it matters.
        """
        if path not in self._relevant and posixpath.dirname(path) not in self._relevant_directories:
            return None
        # A file such as `kagent-values.enc.yaml` may hold any setting, so an edit is a risk. If the path
        # says "secret", we take the file for credentials, and an edit only fails `widening`.
        may_configure_kagent = mentions_kagent(path.encode()) and "secret" not in path
        units = [self._read(path)] if may_configure_kagent else []
        return self._make_gap(path, f"this file {problem}", _USE_MANIFESTS, units=units)

    def _is_chart_test(self, path: str) -> bool:
        """Return whether a file is a suite of helm-unittest, which only quotes expected objects."""
        if not path.endswith("_test.yaml"):
            return False
        suites = self._checkout.documents(path)
        return bool(suites) and all("tests" in suite.value and not suite.ref.kind for suite in suites)

    def _check_unbuilt_objects(self, path: str) -> Gap | None:
        """Return a gap for a script or template that contains kagent objects, which it may apply itself."""
        data = self._read(path)
        # Dropping NUL bytes finds the objects in UTF-16 too.
        if not mentions_compiled_version(data) or b"apiVersion" not in data.replace(b"\0", b""):
            return None
        unbuilt = self._make_gap(path, "this file has kagent objects that nothing builds", _USE_MANIFESTS)
        return replace(
            self._check_syntax(path) or unbuilt, grants=digest_units(self._list_related_documents(path))
        )

    def _check_values_file(self, path: str) -> Gap | None:
        """Return a gap for Helm values that no release uses, since somebody may pass them to `helm -f`."""
        data = self._read(path)
        units = []
        if self._is_kagent_values(path):
            # A file with an `apiVersion` is a manifest that happens to be in kagent's directory. If it is
            # invalid, report that, because it breaks the build.
            if re.search(rb"(?m)^apiVersion:", data):
                syntax_gap = self._check_syntax(path)
                if syntax_gap:
                    return replace(syntax_gap, grants=digest_units([data]))
            if not path.endswith(_NOT_VALUES):
                units = split_values(self._read_layers(path))
        else:
            # The values of another chart are a gap if they mention kagent. They get no units, so an edit
            # fails `widening` but is no risk.
            is_values = "values" in path.lower() and not path.startswith(".")
            if not is_values or not mentions_kagent(f"{path} {self._read_text(path)}".encode()):
                return None

        # If the path or a top-level key names kagent's chart, we can propose an entry point that builds it.
        values = parse_values(data)
        names = [*re.split("[/.]|-values", path), *as_mapping(values)]
        listing = None
        if any(_KAGENT_CHART_NAME.fullmatch(name) for name in names):
            listing = {"chart": KAGENT_CHART, "namespace": "kagent", "values": [path]}
        remedy = f"{_LIST_THE_CHART}; if nothing uses it, {EXCLUDE_IT}"
        gap = self._make_gap(path, "nothing in the repository builds this file", remedy, units=units)
        return replace(gap, content=values, restricts=True, listing=listing)

    def _check_invalid_manifest(self, path: str) -> Gap | None:
        """Return a gap for a manifest that concerns agents and that we cannot parse.

        Flux and Argo CD accept some YAML that we reject, and a deploy script may fill in placeholders.
        """
        data = self._read(path)
        if not path.endswith((".yaml", ".yml")) or b"apiVersion" not in data:
            return None
        # Skip a file that does parse, and one that has no `kind` outside its comments.
        if self._checkout.documents(path) or not re.search(rb"(?m)^[^#\n]*kind", data):
            return None
        if not (path in self._relevant or mentions_kagent(data) or self._list_related_documents(path)):
            return None
        gap = self._check_syntax(path) or self._make_gap(path, "this manifest is not valid", _USE_MANIFESTS)
        return replace(gap, grants=digest_units(self._list_related_documents(path)))

    def _is_related(self, text: str) -> bool:
        """Return whether a text has kagent's objects or chart, or names an account that an agent uses.

        The caller must remove comments first, so that a comment cannot change the result of a review.
        """
        if mentions_compiled_version(text.encode(errors="replace")) or _INSTALLS_KAGENT.search(text):
            return True
        if _KAGENT_ACCOUNT.search(text):
            return True
        if not _ANY_ACCOUNT.search(text):
            return False
        # Each cloud has its own notation, so it is enough that an account's name and namespace both occur.
        words = set(re.findall(r"[\w-]+", text))
        return any(account <= words for account in self._accounts)

    def _list_related_documents(self, path: str) -> list[bytes]:
        """Return the text of each YAML document in a file that concerns agents. It need not be valid."""
        # In a copy of kagent's own chart, every document counts, whatever it mentions.
        is_in_kagent_chart = is_kagent_chart(self._checkout.find_chart(path) or "")
        texts = split_stream(self._read_text(path))
        return [text.encode() for text in texts if is_in_kagent_chart or self._is_related(text)]

    def _check_syntax(self, path: str) -> Gap | None:
        """Return a gap that explains why a file does not parse, or None if we find no such reason."""
        if "/templates/" in f"/{path}" and _HELM_ACTION.search(self._read(path)):
            return self._make_gap(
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
                self._make_gap(path, message, f"correct it; if it is a template, {_USE_MANIFESTS}"),
                line=error.line,
            )
        return None

    def _check_program(self, path: str, program: str) -> Gap | None:
        """Return a gap for a file in one of the `_PROGRAMS` languages, if it may concern agents."""
        directory = posixpath.dirname(path)
        # Argo CD runs the Jsonnet files beside the manifests, and code can spell "kagent" in many ways.
        is_beside_agents = program == "Jsonnet" and directory in self._relevant_directories
        units, used = self._list_program_units(path, program)
        if not units and not is_beside_agents and not mentions_kagent(path.encode() + self._read(path)):
            return None
        # Editing an imported file changes the program, so the gap covers every file that the program names,
        # directly or through other files. The list grows while we loop over it.
        files = [path]
        for file in files:
            named_files = self._find_named_files(file, self._read(file))
            files += [named for named in named_files if named not in files]
        # An escape sequence hides which file is imported, so it could be any of them.
        if any(_ESCAPED_IMPORT.search(self._read(file)) for file in files):
            files += self._unbuilt_files
        gap = self._make_gap(path, f"{program} is not read", _USE_MANIFESTS, files, units)
        return replace(gap, inputs=gap.inputs | used, content=[gap.content, gap.grants])

    def _list_program_units(self, path: str, program: str) -> tuple[list[object], set[str]]:
        """Return the units of a program that concern agents, and the paths of the files that it uses."""
        used_files: set[str] = set()
        units: list[object] = []
        if path.endswith(_TERRAFORM_SUFFIXES):
            for block in self._related_blocks:
                if block.path == path:
                    units.append(self._expand(block, self._terraform_definitions, used_files))
            return units, used_files
        for words in self._split_program(path, program):
            text = self._expand(Unit(path, words), {}, used_files)
            if self._is_related(text):
                units.append(text)
        return units, used_files

    def _split_program(self, path: str, program: str) -> list[list[str]]:
        """Split a program other than Terraform into parts that count separately, each as a list of words."""
        # We do not know the structure of these languages, so the whole file is one part.
        if path.endswith(("sonnet", ".cue", ".hcl", ".pkl")):
            tokens = split_code(self._read(path).decode(errors="replace"))
            return [[word for word in tokens if word != "\n"]]
        if program == "Helmfile":
            documents = self._checkout.documents(path)
            if documents:
                return [[text] for text in _describe_helmfile_releases(documents)]
        # Anything else is treated as a template of YAML, in which each document is a part.
        return [[text] for text in split_stream(self._read_text(path))]

    @cached_property
    def _terraform_definitions(self) -> Definitions:
        """All Terraform blocks and values, by their module's directory and the name that refers to them."""
        definitions: Definitions = defaultdict(list)
        modules = {posixpath.dirname(path) for path in self._unbuilt_files if path.endswith((".tf", ".tofu"))}
        for path in self._unbuilt_files:
            if not path.endswith(_TERRAFORM_SUFFIXES):
                continue
            # A file such as `infra/envs/prod.tfvars` belongs to the module in a directory above it.
            module = next((parent for parent in parent_paths(path) if parent in modules), "")
            tokens = split_code(self._read(path).decode(errors="replace"))
            for statement in split_statements(iter(tokens)):
                for key, words in _list_terraform_definitions(path, module, statement):
                    definitions[key].append(Unit(path, words))
        return definitions

    @cached_property
    def _related_blocks(self) -> list[Unit]:
        """The Terraform blocks that deploy kagent or agents, or give rights to their accounts."""
        related = []
        # For each block that grants rights: its own name, and those of the roles and policies that it uses.
        identities: dict[Unit, set[tuple[str, str]]] = {}
        for (module, name), blocks in self._terraform_definitions.items():
            # A variable deploys nothing itself. It counts as a part of each block that uses it.
            if name.startswith(("var.", "local.")):
                continue
            block_type = name.rpartition(".")[0]  # `helm_release` in `helm_release.kagent`
            for block in blocks:
                text = self._expand(block, self._terraform_definitions, set())
                # A cluster or a bucket may be named after kagent, which says nothing about agents. So the
                # type of the block decides in which part of it the word "kagent" counts.
                if block_type == "module":
                    source_and_argument_names = re.findall(r"source = \S+|\w+ =", block.text)
                    searched = " ".join([name, *source_and_argument_names])
                elif _IDENTITY_TYPE.search(block_type):
                    searched = name
                    identities[block] = {(module, used) for used in (name, *_list_used_identities(block))}
                elif _DEPLOYING_TYPE.search(block_type):
                    searched = text
                else:
                    searched = ""
                if self._is_related(text) or mentions_kagent(searched.encode()):
                    related.append(block)

        # A cloud role names the ServiceAccount, but the policies attached to it name only the role. So we
        # also add each block that shares a name with a related one. The list grows while we loop over it.
        for block in related:
            names = identities.get(block, set())
            for other, other_names in identities.items():
                if other not in related and names & other_names:
                    related.append(other)
        return related

    def _check_script(self, path: str) -> Gap | None:
        """Return a gap for the commands that install kagent, apply agents or give roles to their accounts."""
        commands = list(split_commands(path, self._read_text(path)))
        definitions = _index_assignments(path, commands)
        units: list[bytes] = []
        files: set[str] = set()
        for command in commands:
            # Scripts often print instructions that quote a command, without running it.
            if _PRINTS_MESSAGE.fullmatch(command.text):
                continue
            data = command.text.encode()
            is_helm = _HELM_COMMAND.search(data)
            has_kagent_object = mentions_compiled_version(data) and b"apiVersion" in data
            is_certain = _CHANGES_KAGENT.search(command.text) or has_kagent_object
            if not (is_helm or is_certain or _GRANTING_COMMAND.search(command.text)):
                continue

            # The chart or the account may be in a variable, as in `helm install $NAME $CHART`.
            used_files: set[str] = set()
            text = self._expand(command, definitions, used_files)
            # A cluster that is named after kagent does not make every chart in it kagent's.
            is_helm_for_kagent = is_helm and mentions_kagent(_CLUSTER_OPTION.sub("", text).encode())
            if not (is_certain or self._is_related(text) or is_helm_for_kagent):
                continue

            # If the "command" is only the first line of an object, the rest of the object must count too.
            # This happens in a manifest, and in a string of several lines.
            if command.text.lstrip("-\"' ").startswith("apiVersion"):
                units += self._list_related_documents(path)
            else:
                units.append(text.encode())
            files |= used_files
        if not units:
            return None
        remedy = _LIST_THE_CHART if _propose_listing(units, ()) else _USE_MANIFESTS
        message = "this file has a command that may install kagent, and the review does not run commands"
        gap = self._make_gap(path, message, remedy, files, units)
        # A script that has here-documents or kagent objects may write values or manifests anywhere, so an
        # edit of any line fails `widening`. In other scripts, only the commands that we found count.
        data = self._read(path)
        if b"<<" in data or mentions_compiled_version(data):
            return gap
        return replace(gap, content=gap.grants)

    def _expand(self, start: Unit, definitions: Definitions, files: set[str]) -> str:
        """Return a unit's text, followed by the variables that it uses and the content of the files it names.

        For `helm install kagent $CHART -f values.yaml`, the result includes the line that sets `CHART` and
        the content of `values.yaml`. An edit of either then changes the command's digest.

        The paths of all files that contribute to the result are added to `files`.
        """
        units = [start]
        texts = []
        for unit in units:  # The list grows as we find definitions, which may use further variables.
            files.add(unit.path)
            text = unit.text
            for name in dict.fromkeys(_PATH_WITH_SUFFIX.findall(text)):
                for path in self._find_named_files(unit.path, name.encode()):
                    files.add(path)
                    # Replace the file's name by its content, so that moving the file changes nothing.
                    content = [without_tuning(layer) for layer in self._read_layers(path)]
                    text = text.replace(name, "FILE") + f" {content!r}"
            texts.append(text)
            for name in _VARIABLE.findall(text):
                found = definitions.get((posixpath.dirname(unit.path), name), ())
                units += [definition for definition in found if definition not in units]
        return " ".join(texts)

    def _find_named_files(self, origin: str, text: bytes) -> list[str]:
        """Return the unbuilt files, other than Markdown, that a text in the file `origin` seems to name.

        We know neither the working directory nor the values of variables, so we look files up by their base
        name. If several have that name, we prefer those that share the most components with the written
        path, and then those nearest to `origin`.
        """
        found: list[str] = []
        for word in dict.fromkeys(_PATH_WORD.findall(text)):
            components = word.decode().split("/")
            ranks = {}
            for path in self._by_name.get(components[-1], ()):
                shared_components = set(components) & set(path.split("/"))
                shared_parents = set(parent_paths(path)) & set(parent_paths(origin))
                ranks[path] = (len(shared_components), len(shared_parents))
            best_rank = max(ranks.values(), default=None)
            for path, rank in ranks.items():
                if rank == best_rank and not path.endswith(".md"):
                    found.append(path)
        return found

    def _is_kagent_values(self, path: str) -> bool:
        """Return whether a file looks like Helm values for kagent's chart, or for a chart with agents."""
        if (path.endswith(".json") and "values" not in path) or is_kustomization(path):
            return False
        # Any YAML file in a chart with agents may be passed to `helm -f`. If the chart is at the top of the
        # repository, that would be every file, so we then also require "values" in the path.
        for parent in parent_paths(path):
            if (parent or "values" in path) and posixpath.join(parent, CHART_FILE) in self._relevant:
                return True
        # Hidden directories hold the settings of CI and editors, which often mention kagent.
        if path.startswith("."):
            return False
        data = self._read(path)
        # A file that calls itself values counts if its path or its content points to kagent.
        if "values" in path.lower():
            components = path.split("/")
            directory_and_name = "/".join(components[-2:])
            if mentions_kagent(directory_and_name.encode()) or any(map(is_kagent_chart, components)):
                return True
            if self._is_related(self._read_text(path)):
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
            if _names_kagent_chart(document) or any(map(_KAGENT_CHART_NAME.fullmatch, keys)):
                return True
            if get_field(document.value, "config", "runtimeDefaults"):
                return True
            if keys and any(keys <= chart_keys for chart_keys in self._chart_keys):
                return True
        return False

    @cached_property
    def _chart_keys(self) -> list[set[str]]:
        """The top-level keys of the default values of each chart that defines agents."""
        agent_files = [path for path in self._relevant if mentions_agent(self._checkout.peek(path))]
        charts = {self._checkout.find_chart(path) for path in agent_files}
        files = [posixpath.join(chart, "values.yaml") for chart in charts if chart is not None]
        return [set(as_mapping(parse_values(self._read(path)))) for path in files]

    def check_skipped(self, entry: SkippedEntry) -> Gap | None:
        """Return a gap for a symbolic link or a submodule that is near agents or is named after kagent.

        Flux and Argo CD follow these, but the renderer does not, so we cannot see what they deploy.
        """
        if entry.reason is SkipReason.FILE_LINK and not entry.path.endswith(MANIFEST_SUFFIXES):
            return None
        is_near = posixpath.dirname(entry.path) in self._relevant_directories or mentions_kagent(
            entry.path.encode()
        )
        if not is_near:
            return None
        target = self._checkout.follow_link(entry.path)
        gap = self._make_gap(
            entry.path,
            f"this {entry.reason.value}",
            _USE_MANIFESTS,
            [target] if target and target in self._unbuilt_files else [],
        )
        # Pointing the link elsewhere, or moving the submodule to another commit, changes the gap.
        content = [gap.content, entry.target, entry.commit]
        # A change is a risk only if a build of agents would follow the link, or if it leads to kagent.
        is_related = (
            entry.path in self._relevant
            or mentions_kagent(entry.path.encode())
            or self._list_related_documents(target or "")
        )
        return replace(
            gap,
            reason=Reason.SOURCE_UNREADABLE,
            content=content,
            grants=digest_units([content] if is_related else []),
        )

    def check_object(self, document: Document, objects: Iterable[Document]) -> Gap | None:
        """Return a gap if a controller in the cluster may create agents from an object.

        Examples are Argo CD's ApplicationSet and the Flux Operator's ResourceSet. We do not imitate their
        controllers, so we cannot see the objects that they create.

        Args:
            document: An object that no agent refers to and that defines no source.
            objects: All known objects, among which a ResourceSet finds its input providers.
        """
        if document.ref.kind == "ApplicationSet":
            return self._check_application_set(document)
        if document.ref.kind == "ResourceSet":
            return self._check_resource_set(document, objects)
        if _embeds_agents(document) or _is_agent_of_another_product(document):
            body = dict(document.value, metadata=None)
            return self._describe_generator(document, units=[[body, []]])
        return None

    def _check_application_set(self, document: Document) -> Gap | None:
        """Return a gap for an ApplicationSet that mentions kagent, or whose paths match relevant files."""
        patterns = list(_list_path_patterns(document))
        directories = [directory for directory in self._relevant_directories if directory]
        is_near = any(fnmatch.filter([*self._relevant, *directories], pattern) for pattern in patterns)
        if not is_near and not mentions_kagent(repr(document.value).encode()):
            return None
        files = self._list_generator_files(patterns)
        agent_directories = [parent for path in self._agent_files for parent in parent_paths(path) if parent]
        # If its paths select no agents, it deploys other applications. Editing it is then no risk, but
        # editing a file that it reads is one if that file's path mentions kagent.
        if not _selects_agents(patterns, agent_directories):
            contents = [self._read(path) for path in files if _names_kagent(path)]
            return self._describe_generator(document, contents, files)

        # The generator's directories usually stand for applications, and adding an unrelated one is no
        # risk. But if the template itself names the agents' files, each directory stands for a cluster that
        # gets those agents, so all of them count.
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
            # A pattern such as `apps/*/values.yaml` matches one file for each application. Of those, we take
            # only the ones that are beside relevant files or that mention kagent.
            is_shared = "*" not in posixpath.dirname(pattern)
            for path in fnmatch.filter(self._unbuilt_files, pattern):
                is_near = posixpath.dirname(path) in self._relevant_directories
                if is_shared or is_near or mentions_kagent(path.encode() + self._read(path)):
                    files.append(path)
        return files

    def _check_resource_set(self, document: Document, objects: Iterable[Document]) -> Gap | None:
        """Return a gap for a ResourceSet whose templates or inputs concern agents."""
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
        """Return the gap for an object from which a controller creates other objects.

        Args:
            document: The object, such as an ApplicationSet.
            units: The parts in which an edit is a risk.
            files: The files that the controller reads for it.
            providers: The ResourceSetInputProviders that supply its inputs.
        """
        # A Backstage template only proposes files, which are reviewed when they are committed.
        if document.ref.group == "scaffolder.backstage.io":
            units = []
        message = f"the objects that this {sanitize_text(document.ref.kind)} creates are not built"
        paths = [*files, *(provider.path for provider in providers)]
        gap = self._make_gap(document.path, message, USE_THE_CLUSTER, paths, units)
        inputs = [provider.value.get("spec") for provider in providers]
        content = [dict(document.value, metadata=None), inputs, *map(self._read, files)]
        return replace(gap, content=content, line=document.position(("kind",)).line)

    def _read_layers(self, path: str) -> list[object]:
        """Return the YAML documents of a file, or else its text without comments."""
        content = normalize(self._read(path))
        return content if isinstance(content, list) else [content]

    def _read_text(self, path: str) -> str:
        """Return a file's text without comments. Dropping NUL bytes makes UTF-16 text searchable too."""
        return strip_comments(self._read(path).replace(b"\0", b"").decode(errors="replace"))

    def _read(self, path: str) -> bytes:
        return self._checkout.read_any(path) or b""

    def _make_gap(
        self, path: str, message: str, remedy: str, files: Iterable[str] = (), units: Iterable[object] = ()
    ) -> Gap:
        """Return a gap whose content is that of `path` and `files`, with one grant for each of `units`."""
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
    """Return whether a YAML file has nothing but comments, blank lines and document separators."""
    # Beyond ASCII, YAML has other line breaks, which could end a comment.
    if not data.isascii():
        return False
    return all(line.lstrip().startswith(b"#") or line.strip() in (b"", b"---") for line in data.splitlines())


def _describe_helmfile_releases(documents: Iterable[Document]) -> Iterator[str]:
    """Yield a text for each release in a Helmfile, with the settings that apply to that release.

    Other releases and their chart repositories are left out, so that editing them is no risk.
    """
    for document in documents:
        for release in get_list(document.value, "releases"):
            alias = str(get_field(release, "chart")).partition("/")[0]  # A chart is `REPOSITORY/NAME`.
            repositories = get_list(document.value, "repositories")
            own_repositories = [entry for entry in repositories if get_field(entry, "name") == alias]
            yield repr(normalize({**document.value, "releases": release, "repositories": own_repositories}))


def _index_assignments(path: str, commands: Iterable[Unit]) -> Definitions:
    """Index the commands of a script by the variables that they set and the files that they write."""
    definitions: Definitions = defaultdict(list)
    for command in commands:
        first_line = command.text.partition("\n")[0]  # Any further lines are a here-document.
        for match in _ASSIGNMENT.finditer(first_line):
            variable, written_file = match.groups()
            definitions[posixpath.dirname(path), variable or written_file].append(command)
    return definitions


def _list_used_identities(block: Unit) -> Iterator[str]:
    """Yield the names of the roles, policies and accounts that a Terraform block refers to."""
    for name in _RESOURCE_REFERENCE.findall(block.text):
        # Unrelated roles share an OIDC provider or a data source, so those must not link them.
        if _IDENTITY_TYPE.search(name) and "provider" not in name and not name.startswith("data."):
            yield name


def _list_terraform_definitions(
    path: str, module: str, words: list[str]
) -> Iterator[tuple[tuple[str, str], list[str]]]:
    """Yield `((module, name), words)` for each thing that a top-level Terraform statement defines.

    The name is the one by which other blocks refer to it. For example, `variable "region" {...}` defines
    `var.region`, and `resource "helm_release" "kagent" {...}` defines `helm_release.kagent`.
    """
    body_start = words.index("{") if "{" in words else 1
    kind, *labels = (word.strip('"') for word in words[: body_start or 1])
    body = {statement[0]: statement for statement in split_statements(iter(words[body_start + 1 : -1]))}
    if path.endswith(".tfvars"):
        # The statement is `NAME = VALUE`, so its first word is the variable's name.
        yield (module, f"var.{kind}"), words
    elif kind == "variable":
        # Only the default is a value. Editing the description or the type deploys nothing new.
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
    """Yield a gap for each chart, other than kagent's, that a configuration file of `kagent install` sets up.

    We build only kagent's chart. The others still matter: Substrate's values, for example, decide where
    traces go and how egress is enforced.
    """
    # Deleting a section restores the defaults of its chart, which is installed anyway.
    sections = {"substrate": {}, "atelet": {}, **as_mapping(installer.value.get("install"))}
    for name, section in sections.items():
        if name == "kagent" or not isinstance(section, dict | None):
            continue
        options = dict(section or {})
        listed = [*as_list(options.pop("valuesFiles", None)), *as_list(options.pop("values_files", None))]
        files = [resolve_path(posixpath.dirname(installer.path), str(file)) or str(file) for file in listed]
        layers = []
        for file in files:
            # We cannot read a file that is not in Git, so its name stands in for its content.
            layers.append(parse_values(checkout.peek(file)) if checkout.exists(file) else file)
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
    """Return a gap if we cannot read `controller.yaml`, the settings file of kagent's controller.

    For a ConfigMap, this means that the file in it is not a YAML mapping. For one of kagent's own workloads,
    it means that a container mounts the file, but no ConfigMap that we know supplies it.
    """
    at = ("data", "controller.yaml")
    paths = {document.path}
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
        volumes = get_list(pod_template(document), "spec", "volumes")
        files: set[str] = set()
        for name, kind in product(walk_strings(volumes), ("Secret", "ConfigMap")):
            files.update(part.path for part in graph.find(kind, document.ref.namespace, name))
        content = [volumes, *(repr(checkout.read_any(path)) for path in sorted(files))]
        paths |= files
        problem = "is in a Secret or was not found"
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
    """Guess the entry of `spec.entrypoints` that would build the kagent chart that one of `units` installs.

    Return None if no unit names that chart. The result becomes `Gap.listing`, which is only a suggestion.
    """
    for unit in units:
        text = str(unit)
        if not mentions_kagent_chart(text):
            continue
        listing: dict[str, object] = {"chart": KAGENT_CHART}
        # Matches `--version 0.7.1`, `targetRevision: v0.7.1`, or a variable's `default = "0.7.1"`.
        version = re.search(r"(?i)(?:version|revision|default)\W+v?(\d+\.\d+\.\d+[\w.-]*)", text)
        if version:
            listing["version"] = version[1]
        # Matches `-n agents` or `namespace = "agents"`, but not a reference such as `namespace = var.name`.
        namespace = re.search(r"""(?i)(?:namespace| -n)['" =:-]+(?-i:([a-z][a-z0-9-]*+))(?![._])""", text)
        listing["namespace"] = namespace[1] if namespace else "kagent"
        listing["values"] = [file for file in files if file.endswith(MANIFEST_SUFFIXES)]
        return listing
    return None


def _list_accounts(reached: Iterable[Document]) -> Iterator[frozenset[str]]:
    """Yield `{name, namespace}` for each ServiceAccount in use, or `{name}` if its namespace is unknown."""
    for document in reached:
        ref = document.ref
        names = [text for field, text in walk_fields(document.value) if field[-1] == "serviceAccountName"]
        # kagent and kmcp create an account with the name of the agent or server.
        if ref.name and (is_agent(document) or ref.kind in ("ServiceAccount", "MCPServer")):
            names.append(ref.name)
        yield from (frozenset((name, ref.namespace or name)) for name in names)


def _find_input_providers(resource_set: Document, objects: Iterable[Document]) -> list[Document]:
    """Return the ResourceSetInputProviders that a ResourceSet names or may select.

    We do not evaluate `matchExpressions`, so we assume that they match every provider.
    """
    found = []
    for provider in objects:
        if provider.ref.kind != "ResourceSetInputProvider":
            continue
        labels = as_mapping(get_field(provider.value, "metadata", "labels"))
        for entry in get_list(resource_set.value, "spec", "inputsFrom"):
            wanted_labels = as_mapping(get_field(entry, "selector", "matchLabels"))
            matches_name = get_field(entry, "name") in (None, provider.ref.name)
            if matches_name and wanted_labels.items() <= labels.items():
                found.append(provider)
    return found


def _names_kagent(value: object) -> bool:
    return mentions_kagent(ascii(value).encode())


def _without_other_applications(value: object, deployed: Sequence[str], key: str = "") -> object:
    """Return a part of an ApplicationSet without the generator entries for unrelated applications.

    Args:
        value: The ApplicationSet, or a value inside it.
        deployed: The directories that concern agents. If this is empty, every directory entry is kept.
        key: The key under which `value` was found.
    """
    if isinstance(value, dict):
        return {name: _without_other_applications(item, deployed, name) for name, item in value.items()}
    if not isinstance(value, list):
        return value
    # A Git generator creates one application for each directory.
    if key == "directories" and deployed:
        related = []
        for item in value:
            pattern = _PLACEHOLDER.sub("*", str(get_field(item, "path")))
            if _names_kagent(item) or fnmatch.filter(deployed, pattern):
                related.append(item)
        return related
    # A list generator creates one for each element. If none names kagent, any of them may deploy it.
    if key == "elements":
        kagent_elements = [item for item in value if _names_kagent(item)]
        if kagent_elements:
            return kagent_elements
    return [_without_other_applications(item, deployed) for item in value]


def _list_path_patterns(application_set: Document) -> Iterator[str]:
    """Yield each string of an ApplicationSet as a glob pattern for the paths that it could name.

    For example, `$values/apps/{{name}}/values.yaml` becomes `apps/*/values.yaml`.
    """
    for text in walk_strings(application_set.value.get("spec")):
        pattern = _PLACEHOLDER.sub("*", text)
        # Drop a reference to another source (`$values/`), a leading slash, and each `../`.
        pattern = posixpath.normpath(re.sub(r"^\$\w+/|^/|\.\./", "", pattern))
        # A value that consists of placeholders, such as `{{path}}`, would match every file.
        if text == pattern or pattern.strip("*/-"):
            yield pattern


def _names_kagent_chart(document: Document) -> bool:
    """Return whether a field such as `chart`, `chartName` or `chart.name` names kagent's chart."""
    for field, text in walk_fields(document.value):
        # The pattern is applied to the printed path of the field, such as `('spec', 'chart', 'name')`.
        if is_kagent_chart(text) and re.search(r"(?i)chart(name|_ref|', 'name)?'\W*$", repr(field)):
            # A list of versions names the chart too, but does not say where or how to install it.
            keys = [key for at, _ in walk_fields(document.value) for key in at]
            return field[0] in ("spec", "chart") or bool(re.search("(?i)namespace|values|release", str(keys)))
    return False


def _embeds_agents(document: Document) -> bool:
    """Return whether an object has kagent's objects or chart inside it, as a ResourceSet can."""
    # kagent's own objects are reviewed directly, and its CRDs only describe agents.
    if is_primary(document) or document.ref.kind == "CustomResourceDefinition":
        return False
    if "kagent" not in repr(document.value):
        return False
    body = replace(document, value={**document.value, "metadata": None})
    for field, text in walk_fields(body.value):
        if len(field) > 1 and field[-1] == "apiVersion":
            # A nested object counts if it is a complete kagent object, and not just a reference to one,
            # or if it binds a role to one of kagent's accounts.
            inner = replace(document, value=get_field(body.value, *field[:-1]))
            if (is_primary(inner) and "spec" in inner.value) or "kagent" in repr(inner.value.get("subjects")):
                return True
        elif mentions_agent(text.encode(errors="replace")):  # The manifest is inside a string.
            return True
    # A kind that is still a variable may become anything.
    is_disguised = "${" in f"{document.ref.kind}{document.ref.api_version}{list(document.value)}"
    return is_disguised or _names_kagent_chart(body)


def _is_agent_of_another_product(document: Document) -> bool:
    """Return whether another product, such as agentregistry, may deploy this object as a kagent agent."""
    if document.ref.kind != "Agent" or document.ref.group.endswith("kagent.dev"):
        return False
    return mentions_kagent(f"{document.path} {document.value!r}".encode(errors="replace"))
