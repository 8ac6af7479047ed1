"""Who may do what where: rules that only ever allow.

The policy in a YAML file of the kind `AccessPolicy`, as it is now.

What the bearer of a share's token may do in the conversation with an agent (facts 8.2).
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from kagent_apply.auth.files import read_sections
from kagent_apply.auth.model import Verb, is_valid_name
from kagent_apply.model.instance import Permission
from kagent_render.api.syntax import is_dns_label

if TYPE_CHECKING:
    from kagent_apply.auth.files import Section, WatchedFile
    from kagent_apply.auth.model import Caller


ANY: Final = "*"
"""Every subject, every group or every namespace, as a rule writes it."""

WILDCARD_VERBS: Final = frozenset(Verb) - {Verb.ALL_CREATORS}
"""What a caller does to own instances: all that `*` stands for among verbs."""

POLICY_KIND: Final = "AccessPolicy"

_VERBS: Final = ", ".join(f"`{verb}`" for verb in Verb)


@dataclass(frozen=True, slots=True)
class PolicyRule:
    """Lets callers of one of `subjects`, or in one of `groups`, do `verbs` in `namespaces`."""

    subjects: frozenset[str]
    groups: frozenset[str]
    namespaces: frozenset[str]
    verbs: frozenset[Verb]

    def allows(self, caller: Caller, verb: Verb, namespace: str) -> bool:
        """Whether this rule lets a caller do it."""
        return verb in self.verbs and _matches(self.namespaces, namespace) and self._applies_to(caller)

    def _applies_to(self, caller: Caller) -> bool:
        return _matches(self.subjects, caller.subject) or any(
            _matches(self.groups, group) for group in caller.groups
        )


@dataclass(frozen=True, slots=True)
class Policy:
    """Lets a caller do what one of its rules does, and nothing else."""

    rules: tuple[PolicyRule, ...]

    def allows(self, caller: Caller, verb: Verb, namespace: str, name: str = "") -> bool:  # noqa: ARG002
        """Whether a rule lets a caller do it; rules tell no names apart."""
        return any(rule.allows(caller, verb, namespace) for rule in self.rules)


def default_policy() -> Policy:
    """What holds without a policy file: everybody does everything, to own instances alone."""
    everywhere = frozenset({ANY})
    return Policy((PolicyRule(everywhere, frozenset(), everywhere, WILDCARD_VERBS),))


def _matches(patterns: frozenset[str], name: str) -> bool:
    return ANY in patterns or name in patterns


@dataclass(frozen=True, slots=True)
class PolicyFile:
    """Lets callers do what the file says now, or said when it was last understood."""

    file: WatchedFile[Policy]

    def allows(self, caller: Caller, verb: Verb, namespace: str, name: str = "") -> bool:
        """Whether a rule of the file lets a caller do it."""
        return self.file.current().allows(caller, verb, namespace, name)


def parse_policy(path: str, data: bytes) -> Policy:
    """The policy that a file holds; raises FileFaultError."""
    return read_sections(path, data, POLICY_KIND, _policy)


def _policy(spec: Section) -> Policy:
    return Policy(tuple(_rule(section) for section in spec.sections("rules")))


def _rule(section: Section) -> PolicyRule:
    subjects = section.texts("subjects", is_valid_name, "a subject or `*`")
    groups = section.texts("groups", is_valid_name, "a group or `*`")
    namespaces = section.texts("namespaces", _is_namespace, "the name of a namespace or `*`", least=1)
    verbs = section.texts("verbs", _is_verb, f"{_VERBS} or `*`", least=1)
    section.close()
    if not (section.has("subjects") or section.has("groups")):
        section.fault("", "the rule is for nobody", "name `subjects` or `groups`, or write `subjects: ['*']`")
    return PolicyRule(frozenset(subjects), frozenset(groups), frozenset(namespaces), _verbs(verbs))


def _verbs(written: tuple[str, ...]) -> frozenset[Verb]:
    named = frozenset(Verb(verb) for verb in written if verb != ANY)
    return named | WILDCARD_VERBS if ANY in written else named


def _is_namespace(text: str) -> bool:
    return text == ANY or is_dns_label(text)


def _is_verb(text: str) -> bool:
    return text == ANY or text in set(Verb)


class SharedAction(StrEnum):
    """What can be done to the tasks of a shared instance."""

    GET = "get"
    LIST = "list"
    SUBSCRIBE = "subscribe"
    SEND = "send"
    CANCEL = "cancel"


_READ_ACTIONS: Final = frozenset({SharedAction.GET, SharedAction.LIST, SharedAction.SUBSCRIBE})
_PERMITTED: Final = {
    Permission.READ_ONLY: _READ_ACTIONS,
    Permission.READ_WRITE: _READ_ACTIONS | {SharedAction.SEND, SharedAction.CANCEL},
}


def share_permits(permission: Permission, action: SharedAction) -> bool:
    """Whether a share of `permission` is enough; no share reaches the instance itself, or other shares."""
    return action in _PERMITTED[permission]
