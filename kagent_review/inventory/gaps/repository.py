"""Answer the questions that every check for gaps asks about a repository.

A gap is something that may deploy agents and that we cannot build. Whether a file is one depends on the
agents that the search has found. For example, a Terraform role for `system:serviceaccount:shop:clerk` never
mentions kagent, but it matters if the agent `clerk` runs in the namespace `shop`. `SearchedRepository`
therefore combines the files with the result of the search.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable, Sequence
from functools import cached_property
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.values import group_by
from kagent_render.manifests.objects import walk_fields
from kagent_render.manifests.paths import parent_paths
from kagent_render.sources.builds.built import split_stream
from kagent_render.sources.builds.releases import is_kagent_chart
from kagent_render.sources.files.checkout import Checkout
from kagent_render.sources.files.parsing import (
    mentions_agent,
    mentions_compiled_version,
    parse_values,
)
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.links.references import is_agent
from kagent_review.inventory.units import (
    digest_units,
    normalize,
    strip_comments,
)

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
_PATH_WORD: Final = re.compile(rb"[\w./-]+")
"""Matches any word that could be a path, such as `lib/agent.libsonnet`."""


class SearchedRepository:
    """A repository in which everything that agents need has been built.

    Attributes:
        checkout: Its files.
        unbuilt_files: The files that no build reads and that are not plain manifests.
        relevant_files: The files that agents and their dependencies are built from.
        relevant_directories: The directories that contain those files, at any depth.
        reached: The agents, and the objects that they depend on.
    """

    def __init__(
        self,
        checkout: Checkout,
        unbuilt_files: Sequence[str],
        relevant_files: Collection[str],
        reached: Collection[Document],
    ) -> None:
        self.checkout = checkout
        self.unbuilt_files = unbuilt_files
        self.relevant_files = relevant_files
        self.relevant_directories = {parent for path in relevant_files for parent in parent_paths(path)}
        self.reached = reached
        self._by_name = group_by(unbuilt_files, posixpath.basename)

    def read(self, path: str) -> bytes:
        """Return the content of a file, which is empty if it cannot be read."""
        return self.checkout.read_any(path) or b""

    def read_text(self, path: str) -> str:
        """Return a file's text without comments. Dropping NUL bytes makes UTF-16 text searchable too."""
        return strip_comments(self.read(path).replace(b"\0", b"").decode(errors="replace"))

    def read_layers(self, path: str) -> list[object]:
        """Return the YAML documents of a file, or else its text without comments."""
        content = normalize(self.read(path))
        return content if isinstance(content, list) else [content]

    def find_named_files(self, origin: str, text: bytes) -> list[str]:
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

    def is_related(self, text: str) -> bool:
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

    def list_related_documents(self, path: str) -> list[bytes]:
        """Return the text of each YAML document in a file that concerns agents. It need not be valid."""
        # In a copy of kagent's own chart, every document counts, whatever it mentions.
        is_in_kagent_chart = is_kagent_chart(self.checkout.find_chart(path) or "")
        texts = split_stream(self.read_text(path))
        return [text.encode() for text in texts if is_in_kagent_chart or self.is_related(text)]

    @cached_property
    def _accounts(self) -> set[frozenset[str]]:
        """The words `{name, namespace}` of each ServiceAccount in use, or `{name}` if it has no namespace."""
        accounts: set[frozenset[str]] = set()
        for document in self.reached:
            ref = document.ref
            names = [text for field, text in walk_fields(document.value) if field[-1] == "serviceAccountName"]
            # kagent and kmcp create an account with the name of the agent or server.
            if ref.name and (is_agent(document) or ref.kind in ("ServiceAccount", "MCPServer")):
                names.append(ref.name)
            accounts.update(frozenset((name, ref.namespace or name)) for name in names)
        return accounts

    @cached_property
    def chart_keys(self) -> list[set[str]]:
        """The top-level keys of the default values of each chart that defines agents."""
        agent_files = [path for path in self.relevant_files if mentions_agent(self.checkout.peek(path))]
        charts = {self.checkout.find_chart(path) for path in agent_files}
        files = [posixpath.join(chart, "values.yaml") for chart in charts if chart is not None]
        return [set(as_mapping(parse_values(self.read(path)))) for path in files]

    def make_gap(
        self, path: str, message: str, remedy: str, files: Iterable[str] = (), units: Iterable[object] = ()
    ) -> Gap:
        """Return a gap for the file at `path`.

        Any edit of that file or of `files` fails `--fail-on widening`. Only an edit that changes one of
        `units` fails `--fail-on risk`.
        """
        inputs = frozenset([path, *files])
        content = [self.read(file) for file in sorted(inputs)]
        return Gap(
            path, Reason.BUILD_UNSUPPORTED, message, remedy, inputs, content, grants=digest_units(units)
        )
