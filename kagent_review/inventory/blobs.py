"""Remember facts about texts and objects, because each round of the search asks for them again.

Most files are the same in both versions of a repository, so both share one `Blobs`.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cached_property, wraps
from typing import Final, TypeVar

from kagent_render.common.formats.document import Document
from kagent_render.sources.builds.built import with_metadata
from kagent_render.sources.builds.secrets import without_comments
from kagent_render.sources.builds.substitution import list_variables
from kagent_render.sources.files.parsing import mentions_deployer, mentions_kagent, visible_text

_Fact = TypeVar("_Fact")

_RENAMES: Final = re.compile(rb"nameprefix|namesuffix|generator|replacements|/metadata/name|name:.*\$\{")
_AFFIX: Final = re.compile(rb"name(prefix|suffix)|(prefix|suffix)transformer")
_COPIES: Final = re.compile(rb"\b(replacements|vars)\W{0,2}:")
_GROUP: Final = re.compile(rb"system:(serviceaccounts|authenticated|\$)")
_PARTIAL_NAME: Final = re.compile(r"(?<![\w-])([\w-]*+)\$\{[^{}]*\}([\w-]*)")
_VARIABLE_KIND: Final = re.compile(rb"(?m)^(?:kind|apiVersion):.*\$\{")


def split_words(text: str) -> set[str]:
    """Return the words of a text. A name that a build assembles from parts consists of its inputs' words."""
    return set(re.findall(r"[a-z0-9]+", _without_repeats(text.lower())))


def _without_repeats(text: str) -> str:
    """Shorten a text before a slow search for words. The schemas of CRDs repeat a few words very often."""
    return " ".join(set(text.split()))


class Blob:
    """The content of a file, or another text that feeds a build. Each fact is found on first use."""

    def __init__(self, data: bytes) -> None:
        self.data = data

    @cached_property
    def _visible(self) -> bytes:
        return visible_text(self.data)

    def may_contain(self, *words: bytes) -> bool:
        """Return whether YAML in this text may have one of some words, however it is escaped."""
        return any(word in self._visible for word in (*words, b"!!binary"))

    @cached_property
    def mentions_kagent(self) -> bool:
        """Whether it names kagent or kube-agents."""
        return mentions_kagent(self.data)

    @cached_property
    def mentions_deployer(self) -> bool:
        """Whether it may hold a Flux or Argo CD object."""
        return mentions_deployer(self.data)

    @cached_property
    def without_comments(self) -> Blob:
        """The text without YAML's comments. This is slow, so ask only after the whole text has matched."""
        return Blob(without_comments(self.data.decode(errors="replace")).replace("\\n", " ").encode())

    @cached_property
    def names(self) -> frozenset[str]:
        """Everything that could be a kind or a name."""
        tokens = re.findall(r"\w[\w.:-]*", _without_repeats(self._visible.decode(errors="replace")))
        # `tools.ops:80` has the name of a Service, and `team:reader` is the whole name of a role.
        parts = re.findall(r"\w[\w-]*", " ".join(tokens))
        return frozenset([*parts, *(token.rstrip(".:") for token in tokens)])

    @cached_property
    def words(self) -> set[str]:
        """See `split_words`."""
        return split_words(self.data.decode(errors="replace"))

    @cached_property
    def variables(self) -> set[str]:
        """The names of the Flux variables that it uses."""
        return list_variables(self.data.decode(errors="replace"))

    @cached_property
    def partial_names(self) -> frozenset[tuple[str, str]]:
        """The text before and after each variable that is only a part of a name, as in `${APP}-mcp`."""
        text = self.data.decode(errors="replace") if b"${" in self.data else ""
        return frozenset(filter(any, _PARTIAL_NAME.findall(text)))

    @cached_property
    def may_rename(self) -> bool:
        """Whether it may give an object a name that no manifest has."""
        return bool(_RENAMES.search(self.data.lower()))

    @cached_property
    def has_variable_kind(self) -> bool:
        """Whether a variable decides what kind of object it holds."""
        return b"${" in self.data and bool(_VARIABLE_KIND.search(self.data))

    @cached_property
    def has_affix(self) -> bool:
        """Whether it may put a prefix or a suffix on the names of objects."""
        return bool(_AFFIX.search(self._visible.lower()))

    @cached_property
    def copies_fields(self) -> bool:
        """Whether it may copy any text of one object into another."""
        return bool(_COPIES.search(self._visible.lower()))

    @cached_property
    def names_group(self) -> bool:
        """Whether it names a group that has ServiceAccounts in it."""
        return bool(_GROUP.search(self._visible))


class Blobs:
    """A cache of the files and objects that one command reads.

    Files with identical content share one cached `Blob`, so each command analyzes that content only once.
    Likewise, moving an object to the same namespace twice returns the same `Document`.
    """

    def __init__(self) -> None:
        self._blobs: dict[bytes, Blob] = {}
        self._moved: dict[tuple[Document, str | None], Document] = {}

    def scan(self, data: bytes) -> Blob:
        """Return the `Blob` of some content."""
        if data not in self._blobs:
            self._blobs[data] = Blob(data)
        return self._blobs[data]

    def move(self, document: Document, namespace: str | None) -> Document:
        """Return an object in another namespace, or in none."""
        if (document, namespace) not in self._moved:
            self._moved[document, namespace] = with_metadata(document, {"namespace": namespace})
        return self._moved[document, namespace]


def per_object(function: Callable[[Document], _Fact]) -> Callable[[Document], _Fact]:
    """Compute a fact about an object once. Callers must not modify the result.

    As with `cached_property`, the object stores the fact, so it is freed with the object.
    """
    key = f"{function.__module__}.{function.__name__}"

    @wraps(function)
    def remember(document: Document) -> _Fact:
        facts: dict[str, _Fact] = document.__dict__
        if key not in facts:
            facts[key] = function(document)
        return facts[key]

    return remember
