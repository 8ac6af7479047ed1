"""Find the Terraform blocks that install kagent, deploy agents or give rights to their accounts.

The review cannot run Terraform, so an edit of such a block counts as a risk. Most blocks describe networks
and clusters, and editing those must pass. Here, only the first block counts:

    resource "helm_release" "ai" { chart = "kagent", version = var.release }
    resource "aws_s3_bucket" "logs" { bucket = "kagent-logs" }

We first index all blocks and values by the names that refer to them, so that the value of `var.release`
counts as a part of the first block, whichever file sets it. We then search each block together with those
values.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from kagent_render.manifests.paths import parent_paths
from kagent_render.sources.files.checkout import resolve_path
from kagent_review.inventory.blobs import has_kagent_text
from kagent_review.inventory.gaps.expansion import Definitions, Expansion, expand
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.units import (
    Unit,
    split_code,
    split_statements,
)

TERRAFORM_SUFFIXES: Final = (".tf", ".tofu", ".tfvars")
"""The Terraform files that we split into blocks. The others are searched as a whole."""
_DEPLOYING_TYPE: Final = re.compile(
    r"helm|manifest|argocd|kustomiz|null_resource|terraform_data|deployment|ingress"
)
"""Matches a type of resource that can put objects into a cluster, such as `helm_release`."""
_IDENTITY_TYPE: Final = re.compile(r"iam|role|identity|service_account")
"""Matches a type of resource that can give an account its rights, such as `aws_iam_role`."""
_RESOURCE_REFERENCE: Final = re.compile(r"\b(?:data\.)?[a-z]+_\w+\.[\w-]+")
"""Matches a reference to another block, such as `aws_iam_role.tools` or `data.aws_region.current`."""


def find_related_blocks(repository: SearchedRepository) -> dict[Unit, Expansion]:
    """Return the repository's blocks that concern agents, each with the variables and files that it uses."""
    definitions = _index_definitions(repository)
    related = []
    # For each block that grants rights: its own name, and those of the roles and policies that it uses.
    identities: dict[Unit, set[tuple[str, str]]] = {}
    for (module, name), blocks in definitions.items():
        # A variable deploys nothing itself. It counts as a part of each block that uses it.
        if name.startswith(("var.", "local.")):
            continue
        block_type = name.rpartition(".")[0]  # `helm_release` in `helm_release.kagent`
        for block in blocks:
            text = expand(repository, block, definitions).text
            if repository.is_related(text) or _is_for_kagent(block, block_type, name, text):
                related.append(block)
            if _IDENTITY_TYPE.search(block_type):
                identities[block] = {(module, used) for used in (name, *_list_used_identities(block))}

    # A cloud role names the ServiceAccount, but the policies attached to it name only the role. So we
    # also add each block that shares a name with a related one. The list grows while we loop over it.
    for block in related:
        for other, names in identities.items():
            if other not in related and names.intersection(identities.get(block, ())):
                related.append(other)
    return {block: expand(repository, block, definitions) for block in related}


def _is_for_kagent(block: Unit, block_type: str, name: str, expanded_text: str) -> bool:
    """Return whether a block mentions kagent in a place that says what the block is for.

    A cluster or a bucket may be named after kagent, which says nothing about agents. So the type of the block
    decides in which part of it the word counts.
    """
    if block_type == "module":
        # `source = "./kagent"` and `kagent_version = ...` count, but `cluster_name = "kagent"` does not.
        return has_kagent_text([name, *re.findall(r"source = \S+|\w+ =", block.text)])
    if _IDENTITY_TYPE.search(block_type):
        return has_kagent_text(name)
    return bool(_DEPLOYING_TYPE.search(block_type)) and has_kagent_text(expanded_text)


def _list_used_identities(block: Unit) -> Iterator[str]:
    """Yield the names of the roles, policies and accounts that a Terraform block refers to."""
    for name in _RESOURCE_REFERENCE.findall(block.text):
        # Unrelated roles share an OIDC provider or a data source, so those must not link them.
        if _IDENTITY_TYPE.search(name) and "provider" not in name and not name.startswith("data."):
            yield name


def _index_definitions(repository: SearchedRepository) -> Definitions:
    """Index all blocks and values by their module's directory and the name that refers to them."""
    definitions: Definitions = defaultdict(list)
    modules = {
        posixpath.dirname(path) for path in repository.unbuilt_files if path.endswith((".tf", ".tofu"))
    }
    for path in repository.unbuilt_files:
        if not path.endswith(TERRAFORM_SUFFIXES):
            continue
        # A file such as `infra/envs/prod.tfvars` belongs to the module in a directory above it.
        module = next((parent for parent in parent_paths(path) if parent in modules), "")
        tokens = split_code(repository.read(path).decode(errors="replace"))
        for statement in split_statements(iter(tokens)):
            for key, words in _list_definitions(path, module, statement):
                definitions[key].append(Unit(path, words))
    return definitions


def _list_definitions(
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
