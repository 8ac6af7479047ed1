"""Find the parts of a valid access policy that may protect less than their author expects, for `doctor`."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence, Set

from kagent_apply.backends.backend import Diagnoses, Diagnosis
from kagent_apply.server.auth.authn import parse_tokens
from kagent_apply.server.auth.files import WatchedFile
from kagent_apply.server.auth.model import AccessConfigError, Caller
from kagent_apply.server.auth.policy import ANY, AccessPolicy, parse_policy
from kagent_apply.settings.model import Settings


def check_policy(settings: Settings, served_namespaces: Set[str]) -> Diagnoses:
    """Yield the findings about the file in `--policy`, if any. `served_namespaces` are those with agents."""
    if not settings.policy:
        return
    try:
        policy = WatchedFile(str(settings.policy), parse_policy, _ignore, time.monotonic, private=False)
        listed = _read_token_holders(settings)
    except AccessConfigError:
        yield Diagnosis("skipped", "the policy or the token list is invalid", "correct the errors above")
        return
    for subject in sorted(set(_find_pooling_subjects(policy.current(), listed))):
        yield Diagnosis(
            "skipped",
            f"`{subject}` acts for end users, but a rule without `endUsers` names it too, so its users"
            " share their conversations whenever it omits the header",
            "remove the subject from that rule, and give the application's own work another subject",
        )
    yield from _check_namespaces(policy.current(), served_namespaces)


def _check_namespaces(policy: AccessPolicy, served_namespaces: Set[str]) -> Diagnoses:
    """Report each namespace without agents that a protection names. A mistyped one protects nothing."""
    protected: set[tuple[str, str]] = set()
    for requirement in policy.requirements:
        protected.update(("`requireApprover`", namespace) for namespace in requirement.namespaces)
    # If the rule is for a group, another rule could let its members in without a user where it was meant.
    for rule in policy.rules:
        if rule.end_users is not None:
            protected.update(("a rule with `endUsers`", namespace) for namespace in rule.namespaces)
    known = {ANY, *served_namespaces}
    unknown = [(protection, namespace) for protection, namespace in protected if namespace not in known]
    for protection, namespace in sorted(unknown):
        yield Diagnosis(
            "failed",
            f"{protection} names the namespace `{namespace}`, in which no agent was found",
            "check its spelling in the `--policy` file",
        )
    if protected and not unknown:
        yield Diagnosis("ok", "each namespace with approvers or end users has an agent")


def _ignore(_warning: str) -> None:
    """Drop the warning about a failed reload. A check reads each file only once."""


def _read_token_holders(settings: Settings) -> list[Caller]:
    if not settings.tokens:
        return []
    tokens = WatchedFile(str(settings.tokens), parse_tokens, _ignore, time.monotonic, private=True)
    return [token.caller for token in tokens.current()]


def _find_pooling_subjects(policy: AccessPolicy, token_holders: Sequence[Caller]) -> Iterator[str]:
    """Yield the applications that are let in without `x-kagent-end-user`, in a namespace that expects it."""
    # A rule can make a subject an application through a group. Only the token list tells us of those.
    callers = list(token_holders)
    for rule in policy.rules:
        callers += [Caller(subject) for subject in rule.subjects]
    namespaces = policy.list_namespaces()
    for caller in set(callers):
        own_rules = [rule for rule in policy.rules if rule.end_users is None and rule.names_subject(caller)]
        for namespace in namespaces:
            is_let_in = any(rule.covers(namespace) for rule in own_rules)
            if is_let_in and policy.has_end_user_rule(caller, namespace):
                yield caller.subject
