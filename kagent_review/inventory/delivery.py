"""Find the Flux and Argo CD objects that sync a project's output, and the kagent-apply servers that run it.

For a rendered agent, the cluster gets the files in a directory such as `rendered/`, and not the agent's
manifests. No reference leads from the agent to the Application that syncs this directory. But whoever points
that Application, or kagent-apply, at another repository replaces every agent without editing any of them.

So we search from the other end. We follow the paths of each *deployer* (a Flux Kustomization, or an Argo CD
Application or ApplicationSet) to see whether they reach the output. We also collect the settings of each
workload that runs kagent-apply. `access/rules/source.py` compares the results of two versions.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from functools import cache, cached_property
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests.objects import get_field, get_list, image_repository, walk_fields, walk_strings
from kagent_render.manifests.paths import parent_paths
from kagent_render.sources.builds.secrets import NAME_HASH
from kagent_render.sources.files.checkout import is_kustomization, is_within, resolve_path
from kagent_render.sources.files.parsing import parse_values
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.routes import pod_template
from kagent_review.inventory.search import Inventory

POLICY: Final = "access policy"
"""The name of the `ServerSetting` that holds the content of an AccessPolicy."""

_DEPLOYERS: Final = (
    ("argoproj.io", "Application"),
    ("argoproj.io", "ApplicationSet"),
    ("kustomize.toolkit.fluxcd.io", "Kustomization"),
)
_REMOTE: Final = re.compile(r"\w+://|git@|github\.com[/:]")
"""Matches the start of a remote base, such as `https://`, `git@` or `github.com/org/repo`."""


class ServerSetting(NamedTuple):
    """A setting of kagent-apply, named like its option, and the field that gives it."""

    name: str
    value: object
    document: Document
    field: FieldPath


class OutputDelivery:
    """The Flux and Argo CD objects and the kagent-apply servers in one version of a repository."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self.graph = inventory.context.graph
        self._follow = cache(self._list_included)

    @cached_property
    def deployers(self) -> list[Document]:
        """All objects that sync a directory, whatever is in it."""
        definitions = [source.definition for source in self._inventory.sources if source.definition]
        documents = dict.fromkeys([*definitions, *self.graph.objects])
        return [document for document in documents if (document.ref.group, document.ref.kind) in _DEPLOYERS]

    @cached_property
    def servers(self) -> dict[tuple[str, Document], list[ServerSetting]]:
        """The settings of each workload that runs kagent-apply, by its build's label and the workload."""
        servers = {}
        for workload, sources in self._inventory.context.owners.items():
            if not any(map(_runs_server, get_list(pod_template(workload), "spec", "containers"))):
                continue
            for source in sources:
                # Each overlay has its own copy of the ConfigMap. A plain manifest has it in another file.
                _, *config_maps = ObjectGraph(source.objects).list_configuration(workload)
                settings = list(_read_workload(workload))
                for config_map in config_maps or self.graph.list_configuration(workload)[1:]:
                    settings += _read_config_map(config_map)
                servers[source.label, workload] = settings
        for document in self._list_unbuilt_settings():
            servers[document.path, document] = list(_read_file(document.value, document, ()))
        return servers

    def _list_unbuilt_settings(self) -> Iterator[Document]:
        """Yield the access policies and settings files of each failed build that mentions kagent-apply.

        If a build fails, as with a remote base, we see no workload. Its files still configure the server.
        """
        failed = [source for source in self._inventory.sources if source.is_tried and not source.is_built]
        for source in failed:
            if not any(text.may_contain(b"kagent-apply", b"apply.kagent.dev") for text in source.texts):
                continue
            for path in sorted(source.inputs):
                for document in self._inventory.checkout.documents(path):
                    is_settings_file = not document.ref.kind and not is_kustomization(path)
                    if is_settings_file or document.ref.kind == "AccessPolicy":
                        yield document

    def syncs(self, deployer: Document, project: str, output: str) -> bool:
        """Return whether a deployer applies any part of `output`, which is a directory of a `project`."""
        has_plugin = any("plugin" in at for at, _ in walk_fields(deployer.value.get("spec")))
        for path in list_paths(deployer):
            # Our Argo CD plugin is given the project, and finds the output itself.
            if has_plugin and fnmatchcase(project, path):
                return True
            # An ApplicationSet has patterns, such as `rendered/*`.
            directories = [output, *parent_paths(output)]
            if "*" in path:
                directories += (
                    posixpath.dirname(file) for file in self._inventory.paths if is_kustomization(file)
                )
            for start in [path, *(directory for directory in directories if fnmatchcase(directory, path))]:
                if any(is_within(output, end) or is_within(end, output) for end in self._follow(start)):
                    return True
        return False

    def list_remote_bases(self, deployer: Document) -> list[str]:
        """Return the other repositories that the overlays of a deployer include, and its own components."""
        bases = [text for at, text in walk_fields(deployer.value.get("spec")) if "components" in at]
        for path in list_paths(deployer):
            bases += filter(_REMOTE.match, self._follow(path))
        return bases

    def list_parents(self, document: Document) -> Iterator[Document]:
        """Yield the deployers that apply an object, directly or through others, as an "app of apps" does."""
        for source in self._inventory.context.owners.get(document, ()):
            yield from (outer.definition for outer in source.chain if outer.definition)

    def _list_included(self, start: str) -> list[str]:
        """Follow the kustomizations from a directory, and return the paths and URLs at which they end."""
        checkout, ends, seen = self._inventory.checkout, [], [start]
        for path in seen:  # The list grows as we find more directories.
            directory = checkout.follow_link(path) or path
            kustomization = checkout.find_kustomization(directory)
            if kustomization is None or self._inventory.context.is_skipped(kustomization):
                ends.append(directory)
                # Flux builds each kustomization that it finds below a directory without one.
                files = [] if kustomization else filter(is_kustomization, checkout.files(directory))
                seen += sorted({posixpath.dirname(file) for file in files}.difference(seen))
                continue
            content = as_mapping(parse_values(checkout.peek(kustomization)))
            for entry in walk_strings([content.get(key) for key in ("resources", "bases", "components")]):
                included = resolve_path(directory, entry)
                if included is None or _REMOTE.match(entry):
                    ends.append(entry)
                elif included not in seen:
                    seen.append(included)
        return ends


def list_paths(deployer: Document) -> list[str]:
    """Return the directories that a deployer names, with `*` for each placeholder. The root is ""."""
    spec, paths = deployer.value.get("spec"), []
    # Flux's path defaults to the top of the repository.
    if deployer.ref.kind == "Kustomization":
        spec = {"path": get_field(spec, "path") or "."}
    for at, text in walk_fields(spec):
        # A path that is only a placeholder would match everything. The generator has the real pattern.
        if at[-1:] == ("path",) and not re.fullmatch(r"{{[^{}]*}}", text):
            # `./apps/{{name}}` and `apps/${NAME}` both become `apps/*`.
            paths.append(posixpath.normpath("/" + re.sub(r"{{[^{}]*}}|\$\{[^}]*\}", "*", text)).lstrip("/"))
    return paths


def _runs_server(container: object) -> bool:
    """Recognize kagent-apply, whose image users build and name themselves, by any of its usual signs."""
    words = " ".join(walk_strings([get_field(container, key) for key in ("command", "args")])).split()
    is_ours = re.search("(?i)kagent[-_]apply", " ".join(walk_strings(container)))
    # A client, such as a CronJob that sends a message, has the same image and another command. We cannot
    # tell which command a script runs, so it may be the server.
    has_default_command = not words and "kagent-apply" in str(get_field(container, "image"))
    return bool(is_ours) and (
        "serve" in words or has_default_command or any(word.endswith(".sh") for word in words)
    )


def _name_variable(name: object) -> str:
    """Return `oidc-issuer` for `KAGENT_APPLY_OIDC_ISSUER`."""
    return str(name).removeprefix("KAGENT_APPLY_").lower().replace("_", "-")


def _read_workload(workload: Document) -> Iterator[ServerSetting]:
    """Yield the image, options and environment variables of the containers that run kagent-apply."""
    for container in filter(_runs_server, get_list(pod_template(workload), "spec", "containers")):
        yield ServerSetting("image", image_repository(str(container.get("image"))), workload, ("spec",))
        command = " ".join(map(str, get_list(container, "command") + get_list(container, "args")))
        # This matches `--name=value`, `--name value`, and a `--name` without a value.
        for name, value in re.findall(r"--([\w-]+)(?:[=\s]+(?!--)(\S+))?", command):
            yield ServerSetting(name, value, workload, ("spec",))
        for variable in get_list(container, "env"):
            name = str(get_field(variable, "name"))
            value = get_field(variable, "value") or get_field(variable, "valueFrom")
            if name.startswith("KAGENT_APPLY_"):
                yield ServerSetting(_name_variable(name), value, workload, ("spec",))
            # An argument or another variable can take its value from this one, as in `--source=$(URL)`.
            elif any(re.search(rf"\$[({{]?{re.escape(name)}\b", text) for text in walk_strings(container)):
                yield ServerSetting("config", variable, workload, ("spec",))
        # We cannot see which variables a Secret supplies, so it is one more place for any setting.
        for entry in get_list(container, "envFrom"):
            if name := get_field(entry, "secretRef", "name"):
                yield ServerSetting("config", f"Secret {NAME_HASH.sub('', str(name))}", workload, ("spec",))


def _read_config_map(config_map: Document) -> Iterator[ServerSetting]:
    """Yield the settings in a ConfigMap. Each key holds either a whole YAML file or one variable."""
    for key, text in as_mapping(config_map.value.get("data")).items():
        content = as_mapping(parse_values(str(text).encode(errors="replace")))
        yield from _read_file(content or {key: text}, config_map, ("data", key))


def _read_file(content: Mapping[str, object], document: Document, at: FieldPath) -> Iterator[ServerSetting]:
    """Yield the entries of a file of settings, or an access policy as a whole."""
    settings = {POLICY: content} if content.get("kind") == "AccessPolicy" else content
    for name, value in settings.items():
        yield ServerSetting(_name_variable(name), value, document, at)
