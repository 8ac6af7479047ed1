"""The rule `hidden-text`, which fails if a model would read new text that a reviewer cannot see.

An edited prompt normally passes the gate, because a person reads it in the pull request. That does not work
for an instruction in invisible Unicode characters, which `hidden.py` finds. The value of each grant is the
hidden characters themselves, so editing the visible text around existing ones still passes. See
docs/reference/risk.md#hidden-text.
"""

from __future__ import annotations

from collections.abc import Iterator

from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import walk_fields, walk_strings
from kagent_review.access.grants import Grant, Wording
from kagent_review.access.hidden import list_hidden_runs, reveal
from kagent_review.access.profiles import Profile
from kagent_review.access.rules.common import shared
from kagent_review.access.steps import Step, step_at


def list_grants(profile: Profile) -> Iterator[Grant]:
    """Grant invisible characters that the model would read in a prompt, a description, a pin or a skill."""
    if profile.document is None:
        return
    for document in profile.documents:
        yield from _list_hidden_fields(document)
    texts = list(profile.project.skill_texts.get((profile.namespace, profile.name), ()))
    for server in profile.servers:
        texts += walk_strings([dict(tool.definition) for tool in server.pinned.values()])
    for text in filter(list_hidden_runs, texts):
        yield _grant_hidden_text(text, step_at(profile.document, "spec"))


@shared
def _list_hidden_fields(document: Document) -> Iterator[Grant]:
    for at, text in walk_fields({key: document.value.get(key) for key in ("spec", "data")}):
        if list_hidden_runs(text):
            yield _grant_hidden_text(text, step_at(document, *at))


def _grant_hidden_text(text: str, step: Step) -> Grant:
    # A message can be spread over many short runs, so they are compared together.
    runs = list_hidden_runs(text)
    return Grant(
        tuple(runs),
        Wording("", f"reads invisible text: {reveal(''.join(runs))[:200]}"),
        (step,),
        is_per_agent=True,
    )
