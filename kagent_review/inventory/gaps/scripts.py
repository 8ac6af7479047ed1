"""Find the commands in a script, a Makefile or a CI workflow that may affect agents.

The review never runs a script, so it reports one with such commands as a gap: something whose effect it
cannot tell. Three kinds of command count:

- One that changes kagent or an agent, such as `kagent install`, or `kubectl apply` with an Agent as its
  input.
- `helm install` or `helm upgrade`, if its arguments, variables or values mention kagent.
- One that grants rights, such as `kubectl create rolebinding`, if it names an account that an agent uses.

Editing one of these commands is a risk, and editing the rest of the script is not.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from kagent_render.sources.files.parsing import (
    mentions_compiled_version,
)
from kagent_review.inventory.blobs import has_kagent_text, walk_texts
from kagent_review.inventory.gaps.expansion import Definitions, Expansion, expand
from kagent_review.inventory.gaps.remedies import (
    LIST_THE_CHART,
    USE_MANIFESTS,
    propose_listing,
)
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.units import (
    Unit,
    split_commands,
)

SCRIPT_PATH: Final = re.compile(r"\.(sh|bash|mk|ps1|just)$|(^|/)(Makefile|[jJ]ustfile|Tiltfile)$")
"""Matches the path of a file that runs commands, such as `hack/install.sh` or `Makefile`."""
HELM_COMMAND: Final = re.compile(
    rb"""(?ix)
    \b helm [)}]? [ ]+       # helm, $(HELM) or ${HELM}
    (?: \S+ [ ]+ ){0,4}?     # a few global options, such as --kube-context prod
    (?: install | upgrade ) \b
    (?: .* \\\n )* .*        # the arguments, with any continuation lines
    """
)

# The patterns below see a command only after `split_commands` has normalized its spaces and quotes.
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


def check_script(repository: SearchedRepository, path: str) -> Gap | None:
    """Return a gap for the commands that install kagent, apply agents or give roles to their accounts."""
    units: list[bytes] = []
    texts: list[str] = []
    files: set[str] = set()
    for command in _find_related_commands(repository, path):
        # If the "command" is only the first line of an object, the rest of the object must count too.
        # This happens in a manifest, and in a string of several lines.
        if command.text.lstrip("-\"' ").startswith("apiVersion"):
            documents = repository.list_related_documents(path)
            units += documents
            texts += walk_texts(documents)
        else:
            units.append(command.key.encode())
            texts.append(command.text)
        files |= command.files
    if not units:
        return None

    listing = propose_listing(texts, files - {path})
    message = "this file has a command that may affect kagent, and the review does not run commands"
    gap = repository.make_gap(path, message, LIST_THE_CHART if listing else USE_MANIFESTS, files, units)
    # A script that has here-documents or kagent objects may write values or manifests anywhere, so an
    # edit of any line fails `widening`. In other scripts, only the commands that we found count.
    data = repository.read(path)
    may_write_files = b"<<" in data or mentions_compiled_version(data)
    return replace(gap, content=gap.content if may_write_files else gap.grants, listing=listing)


def _find_related_commands(repository: SearchedRepository, path: str) -> Iterator[Expansion]:
    """Yield each command that may affect agents, with the variables and files that it uses."""
    commands = list(split_commands(path, repository.read_text(path)))
    definitions = _index_assignments(path, commands)
    for command in commands:
        # Scripts often print instructions that quote a command, without running it.
        if _PRINTS_MESSAGE.fullmatch(command.text):
            continue
        data = command.text.encode()
        is_helm = HELM_COMMAND.search(data)
        has_kagent_object = mentions_compiled_version(data) and b"apiVersion" in data
        if has_kagent_object or _CHANGES_KAGENT.search(command.text):
            yield expand(repository, command, definitions)
        elif is_helm or _GRANTING_COMMAND.search(command.text):
            # The chart or the account may be in a variable, as in `helm install $NAME $CHART`.
            expansion = expand(repository, command, definitions)
            # A cluster that is named after kagent does not make every chart in it kagent's.
            installs_kagent = is_helm and has_kagent_text(_CLUSTER_OPTION.sub("", expansion.text))
            if installs_kagent or repository.is_related(expansion.text):
                yield expansion


def _index_assignments(path: str, commands: Iterable[Unit]) -> Definitions:
    """Index the commands of a script by the variables that they set and the files that they write."""
    definitions: Definitions = defaultdict(list)
    for command in commands:
        first_line = command.text.partition("\n")[0]  # Any further lines are a here-document.
        for match in _ASSIGNMENT.finditer(first_line):
            variable, written_file = match.groups()
            definitions[posixpath.dirname(path), variable or written_file].append(command)
    return definitions
