"""Check the objects from which a controller in the cluster may create agents.

An Argo CD ApplicationSet with the path `apps/*` deploys `apps/kagent`, and can patch it on the way. We do not
imitate Argo CD's controller, so we cannot see the result. We therefore report the ApplicationSet as a gap,
which is something whose effect the review cannot tell. The same goes for a ResourceSet of the Flux Operator,
and for an object of any other kind that has an agent or kagent's chart inside it.
"""

from __future__ import annotations

import fnmatch
import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests.objects import get_field, get_list, is_primary, walk_fields, walk_strings
from kagent_render.manifests.paths import MANIFEST_SUFFIXES, parent_paths
from kagent_render.sources.files.parsing import (
    mentions_agent,
    mentions_kagent,
)
from kagent_review.inventory.blobs import has_kagent_text, join_texts, walk_texts
from kagent_review.inventory.gaps.remedies import (
    propose_listing,
)
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.gaps.values import names_kagent_chart
from kagent_review.inventory.kinds.base import USE_THE_CLUSTER, Gap
from kagent_review.inventory.units import (
    digest_units,
    normalize,
)

_PLACEHOLDER: Final = re.compile(r"\{\{.*?\}\}")
"""Matches a parameter in an ApplicationSet, such as `{{path.basename}}`."""


def check_object(
    repository: SearchedRepository, document: Document, objects: Iterable[Document]
) -> Gap | None:
    """Return a gap if a controller in the cluster may create agents from an object.

    Args:
        repository: The repository that has the object.
        document: An object that no agent refers to and that defines no source.
        objects: All known objects, among which a ResourceSet finds its input providers.
    """
    if document.ref.kind == "ApplicationSet":
        return _check_application_set(repository, document)
    if document.ref.kind == "ResourceSet":
        return _check_resource_set(repository, document, objects)
    if _embeds_agents(document) or _is_agent_of_another_product(document):
        body = dict(document.value, metadata=None)
        return _describe_generator(repository, document, units=[[body, []]])
    return None


def _check_application_set(repository: SearchedRepository, document: Document) -> Gap | None:
    """Return a gap for an ApplicationSet that mentions kagent, or whose paths match relevant files."""
    patterns = list(_list_path_patterns(document))
    directories = [directory for directory in repository.relevant_directories if directory]
    is_near = any(fnmatch.filter([*repository.relevant_files, *directories], pattern) for pattern in patterns)
    if not is_near and not has_kagent_text(document.value):
        return None
    files = _list_generator_files(repository, patterns)
    agent_directories = [
        parent for found in repository.reached for parent in parent_paths(found.path) if parent
    ]
    if has_kagent_text(patterns) or any(fnmatch.filter(agent_directories, pattern) for pattern in patterns):
        units = [dict(document.value, metadata=None), *map(repository.read, files)]
    else:
        # Its paths select no agents, so it deploys other applications. Editing it is then no risk, but
        # editing a file that it reads is one if that file's path mentions kagent.
        units = [repository.read(path) for path in files if has_kagent_text(path)]
    return _describe_generator(repository, document, units, files)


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


def _list_generator_files(repository: SearchedRepository, patterns: Iterable[str]) -> list[str]:
    """Return the files that an ApplicationSet's generators and releases read."""
    files = []
    for pattern in patterns:
        if not pattern.endswith(MANIFEST_SUFFIXES):
            continue
        # A pattern such as `apps/*/values.yaml` matches one file for each application. Of those, we take
        # only the ones that are beside relevant files or that mention kagent.
        is_shared = "*" not in posixpath.dirname(pattern)
        for path in fnmatch.filter(repository.unbuilt_files, pattern):
            is_near = posixpath.dirname(path) in repository.relevant_directories
            if is_shared or is_near or mentions_kagent(path.encode() + repository.read(path)):
                files.append(path)
    return files


def _check_resource_set(
    repository: SearchedRepository, document: Document, objects: Iterable[Document]
) -> Gap | None:
    """Return a gap for a ResourceSet whose templates or inputs concern agents."""
    body = dict(document.value, metadata=None)
    # Its inputs may supply the name of the chart or the account.
    providers = _find_input_providers(document, objects)
    inputs = [provider.value.get("spec") for provider in providers]
    text = join_texts(normalize([body, inputs]))
    may_install_kagent = "HelmRelease" in text and has_kagent_text(text)
    if not repository.is_related(text) and not may_install_kagent:
        return None
    # With a selector, a provider's name or labels can put it to use although its `spec` stays the same.
    if any(get_field(entry, "selector") for entry in get_list(body, "spec", "inputsFrom")):
        for provider in providers:
            labels = as_mapping(get_field(provider.value, "metadata", "labels"))
            inputs.append([provider.ref.name, sorted(labels.items()), provider.value.get("spec")])
    units = [[body, sorted(digest_units(inputs))]]
    return _describe_generator(repository, document, units, providers=providers)


def _find_input_providers(resource_set: Document, objects: Iterable[Document]) -> list[Document]:
    """Return the ResourceSetInputProviders that may supply the inputs of a ResourceSet.

    An entry of `inputsFrom` has a name or a label selector. We assume that a selector matches every provider.
    """
    names = [get_field(entry, "name") for entry in get_list(resource_set.value, "spec", "inputsFrom")]
    providers = [document for document in objects if document.ref.kind == "ResourceSetInputProvider"]
    return [provider for provider in providers if provider.ref.name in names or None in names]


def _embeds_agents(document: Document) -> bool:
    """Return whether an object has kagent's objects or chart inside it, as a ResourceSet can."""
    # kagent's own objects are reviewed directly, and its CRDs only describe agents.
    if is_primary(document) or document.ref.kind == "CustomResourceDefinition":
        return False
    if not any("kagent" in text for text in walk_texts(document.value)):
        return False
    body = replace(document, value={**document.value, "metadata": None})
    for field, text in walk_fields(body.value):
        if len(field) > 1 and field[-1] == "apiVersion":
            # A nested object counts if it is a complete kagent object, and not just a reference to one,
            # or if it binds a role to one of kagent's accounts.
            inner = replace(document, value=get_field(body.value, *field[:-1]))
            binds_kagent = any("kagent" in name for name in walk_texts(inner.value.get("subjects")))
            if (is_primary(inner) and "spec" in inner.value) or binds_kagent:
                return True
        elif mentions_agent(text.encode(errors="replace")):  # The manifest is inside a string.
            return True
    # A kind that is still a variable, as in `kind: ${KIND}`, may become anything.
    is_disguised = any(
        "${" in text for text in (document.ref.kind, document.ref.api_version, *document.value)
    )
    return is_disguised or names_kagent_chart(body)


def _is_agent_of_another_product(document: Document) -> bool:
    """Return whether another product, such as agentregistry, may deploy this object as a kagent agent."""
    if document.ref.kind != "Agent" or document.ref.group.endswith("kagent.dev"):
        return False
    return has_kagent_text([document.path, document.value])


def _describe_generator(
    repository: SearchedRepository,
    document: Document,
    units: Sequence[object],
    files: Sequence[str] = (),
    providers: Sequence[Document] = (),
) -> Gap:
    """Return the gap for an object from which a controller creates other objects.

    Args:
        repository: The repository that has the object.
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
    gap = repository.make_gap(document.path, message, USE_THE_CLUSTER, paths, units)
    inputs = [provider.value.get("spec") for provider in providers]
    content = [dict(document.value, metadata=None), inputs, *map(repository.read, files)]
    return replace(
        gap,
        content=content,
        listing=propose_listing(map(join_texts, units), gap.inputs - {document.path}),
        line=document.position(("kind",)).line,
    )
