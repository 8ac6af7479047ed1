"""Check the files in languages that generate manifests, such as Terraform, Jsonnet and Jinja.

The review runs none of these. If such a file may concern agents, we report it as a gap, which is something
whose effect we cannot tell. Any edit of it, or of a file that it imports, then fails `--fail-on widening`.

`--fail-on risk` fails only for an edit of a part that has kagent's objects or chart, or an agent's account.
In Terraform a part is a block (see `terraform.py`), and in a template such as `agents.yaml.j2` it is a YAML
document. In the other languages it is the whole file.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.values import fingerprint
from kagent_render.sources.builds.built import split_stream
from kagent_render.sources.files.parsing import (
    mentions_kagent,
)
from kagent_review.inventory.blobs import walk_texts
from kagent_review.inventory.gaps.expansion import Expansion, expand
from kagent_review.inventory.gaps.remedies import (
    USE_MANIFESTS,
    propose_listing,
)
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.gaps.terraform import TERRAFORM_SUFFIXES
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.units import (
    Unit,
    normalize,
    split_code,
)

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
_ESCAPED_IMPORT: Final = re.compile(rb"""\bimport(str|bin)?\s*["'][^"'\n]*\\""")
"""Matches an import of Jsonnet that has a backslash in its path, and so could spell any file name."""


def find_language(path: str) -> str | None:
    """Return the name of a program's language, such as "Jsonnet", or None if the file is no program."""
    return next((language for language, pattern in _PROGRAMS.items() if pattern.search(path)), None)


def check_program(
    repository: SearchedRepository, path: str, language: str, terraform_blocks: dict[Unit, Expansion]
) -> Gap | None:
    """Return a gap if a program may concern agents. `terraform_blocks` comes from `find_related_blocks`."""
    if path.endswith(TERRAFORM_SUFFIXES):
        parts = related = [part for block, part in terraform_blocks.items() if block.path == path]
    else:
        parts = list(_split_program(repository, path, language))
        related = [part for part in parts if repository.is_related(part.text)]
    # Argo CD runs the Jsonnet files beside the manifests, and code can spell "kagent" in many ways.
    is_beside_agents = language == "Jsonnet" and posixpath.dirname(path) in repository.relevant_directories
    if not (related or is_beside_agents or mentions_kagent(path.encode() + repository.read(path))):
        return None
    files = _follow_imports(repository, path)
    gap = repository.make_gap(
        path, f"{language} is not read", USE_MANIFESTS, files, [part.key for part in related]
    )
    return replace(
        gap,
        inputs=gap.inputs.union(*(part.files for part in parts)),
        # A variable in another file, such as `prod.tfvars`, shows only in the grants.
        content=[gap.content, gap.grants],
        listing=propose_listing([part.text for part in related], gap.inputs - {path}),
    )


def _split_program(repository: SearchedRepository, path: str, language: str) -> Iterator[Expansion]:
    """Yield the parts of a program other than Terraform, each with the files that it names."""
    if path.endswith((".jsonnet", ".libsonnet", ".cue", ".hcl", ".pkl")):
        tokens = split_code(repository.read(path).decode(errors="replace"))
        yield expand(repository, Unit(path, [word for word in tokens if word != "\n"]), {})
    elif language == "Helmfile" and repository.checkout.documents(path):
        # Parsing reveals a chart that a release names through a YAML alias, as in `chart: *ai`.
        for document in repository.checkout.documents(path):
            content = normalize(document.value)
            part = expand(repository, Unit(path, list(walk_texts(content))), {})
            yield replace(part, key=fingerprint([content, part.key]))
    else:
        for text in split_stream(repository.read_text(path)):
            yield expand(repository, Unit(path, [text]), {})


def _follow_imports(repository: SearchedRepository, path: str) -> Sequence[str]:
    """Return a program and every file that it names, directly or through other files."""
    files = [path]
    for file in files:  # The list grows as we find more files.
        data = repository.read(file)
        # An escape sequence, as in `import "\u0061.libsonnet"`, could spell the name of any file.
        if _ESCAPED_IMPORT.search(data):
            return repository.unbuilt_files
        files += [named for named in repository.find_named_files(file, data) if named not in files]
    return files
