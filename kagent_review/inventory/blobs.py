"""Search files and settings for words, to find out what a build may produce without running it.

For example, a kustomization can rename objects only if one of its files has a word such as `namePrefix`. Such
a search is much cheaper than a build, but `search.py` repeats it in every round, and for both versions of a
repository. So each distinct text becomes one `Blob`, which remembers its answers.

Settings that are already parsed, such as Helm values, have a different layout in every chart. We cannot know
which of their fields matters, so `walk_texts` and `ParsedBlob` offer all keys and values to the same
searches.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache, cached_property, wraps
from typing import Final, TypeVar

import yaml

from kagent_render.common.formats.document import Document
from kagent_render.sources.builds.built import with_metadata
from kagent_render.sources.builds.substitution import list_variables
from kagent_render.sources.files.parsing import mentions_deployer, mentions_kagent, visible_text

_Fact = TypeVar("_Fact")

_RENAMES: Final = re.compile(rb"nameprefix|namesuffix|generator|replacements|/metadata/name|name:.*\$\{")
"""Matches, in lower case, a way to make a new name, such as `secretGenerator` or `name: ${APP}-mcp`."""
_AFFIX: Final = re.compile(rb"name(prefix|suffix)|(prefix|suffix)transformer")
"""Matches, in lower case, `namePrefix: prod-` or `kind: SuffixTransformer`."""
_COPIES: Final = re.compile(rb"\b(replacements|vars)\W{0,2}:")
"""Matches the kustomization fields `replacements:` and `vars:`, with or without quotes."""
_GROUP: Final = re.compile(rb"system:(serviceaccounts|authenticated|\$)")
"""Matches `system:serviceaccounts:shop` and `system:authenticated`, and also `system:${GROUP}`."""
_PARTIAL_NAME: Final = re.compile(r"(?<![\w-])([\w-]*+)\$\{[^{}]*\}([\w-]*)")
"""Captures `prod-` and `-mcp` in `prod-${APP}-mcp`."""
_VARIABLE_KIND: Final = re.compile(rb"(?m)^(?:kind|apiVersion):.*\$\{")
"""Matches `kind: ${KIND}`."""


def walk_texts(value: object) -> Iterator[str]:
    """Yield each key and each scalar of parsed YAML as text, in order.

    Unlike `walk_keys_and_strings`, this includes numbers and bytes. `parse_values` returns bytes for a file
    that it cannot parse, and a search must not overlook such a file.
    """
    if isinstance(value, dict):
        for key, item in value.items():
            yield key
            yield from walk_texts(item)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from walk_texts(item)
    elif value is not None:
        yield value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def join_texts(value: object) -> str:
    """Return the results of `walk_texts` on separate lines, for a search that also applies to plain text."""
    # Searches decode YAML's escapes, so a backslash directly before our line break would join two words.
    return "\n".join(f"{text} " if text.endswith("\\") else text for text in walk_texts(value))


def has_kagent_text(value: object) -> bool:
    """Return whether a string, or any key or value of parsed YAML, names kagent or kube-agents."""
    return any(mentions_kagent(text.encode(errors="replace")) for text in walk_texts(value))


def split_words(text: str) -> set[str]:
    """Return the lower-case words of a text, such as `prod` and `tools` for `prod-tools`."""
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
        # A `!!binary` value is in base64, so it could hide any word.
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
        try:
            events = yaml.parse(self.data.decode(errors="replace"), yaml.CSafeLoader)
            return ParsedBlob([event.value for event in events if isinstance(event, yaml.ScalarEvent)])
        except yaml.YAMLError:
            return self  # In a template, we cannot tell what is a comment.

    @cached_property
    def names(self) -> frozenset[str]:
        """Everything that could be a kind or a name."""
        tokens = re.findall(r"\w[\w.:-]*", _without_repeats(self._visible.decode(errors="replace")))
        # `tools.ops:80` has the name of a Service, and `team:reader` is the whole name of a role.
        parts = re.findall(r"\w[\w-]*", " ".join(tokens))
        return frozenset([*parts, *(token.rstrip(".:") for token in tokens)])

    @cached_property
    def words(self) -> set[str]:
        """The lower-case words in the text. A name that a build assembles consists of its inputs' words."""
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


class ParsedBlob(Blob):
    """The keys and values of parsed settings, such as the patches in a Flux Kustomization."""

    def __init__(self, value: object) -> None:
        super().__init__(join_texts(value).encode(errors="replace"))
        self.without_comments = self  # A `#` that has survived parsing is part of a value.


class Blobs:
    """A cache of the files and objects that one command reads.

    Files with identical content share one cached `Blob`, so each command analyzes that content only once.
    Likewise, moving an object to the same namespace twice returns the same `Document`.
    """

    def __init__(self) -> None:
        self.scan: Callable[[bytes], Blob] = cache(Blob)
        self._moved: dict[tuple[Document, str | None], Document] = {}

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


def list_per_object(generator: Callable[[Document], Iterator[_Fact]]) -> Callable[[Document], list[_Fact]]:
    """Like `per_object`, but for a generator, whose results are collected in a list."""
    return per_object(wraps(generator)(lambda document: list(generator(document))))
