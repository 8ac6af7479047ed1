"""Refuse `render.kagent.dev/send-user` wherever no call would carry the user's name.

A team that sets the annotation relies on its tool server to keep users apart. If the name never arrived, a
careless server would let the model choose the user, and a model's gateway would apply no user's budget.
Each of these problems is therefore an error.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field
from kagent_render.manifests.annotations import SEND_USER_ANNOTATION, SEND_USER_FIELD, sends_user
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.decoding import list_api_versions

_RECIPIENT_KINDS = ("RemoteMCPServer", "MCPServer", "ModelConfig")
_OWNER_HEADER = "x-kagent-owner"
"""The header in which kagent-runtime names the user to a model's host."""


def check_send_user(documents: Sequence[Document], config: RenderConfig) -> Iterator[Diagnostic]:
    """Report the annotation on an object that nothing calls, and wherever the name cannot be sent."""
    for document in (*documents, config.document):
        if SEND_USER_ANNOTATION not in as_mapping(get_field(document.value, "metadata", "annotations")):
            continue
        ref = document.ref
        if ref.kind not in _RECIPIENT_KINDS or not list_api_versions(ref.group, ref.kind):
            hint = "move it to the RemoteMCPServer, MCPServer or ModelConfig that needs the user's name"
            yield _refuse(document, "has no effect on this object", hint)
        elif config.written_for_controller and sends_user(document):
            hint = "remove it, and have the server identify users in another way"
            yield _refuse(
                document, "cannot work, because kagent's controller runs this project's agents", hint
            )
        elif sends_user(document):
            yield from _refuse_fixed_owner(document)


def _refuse_fixed_owner(document: Document) -> Iterator[Diagnostic]:
    """Report a model's own value for the header that names the user, because the runtime would replace it."""
    for name in as_mapping(get_field(document.value, "spec", "defaultHeaders")):
        if str(name).lower() == _OWNER_HEADER:
            yield document.diagnostic(
                Reason.INVALID_SPEC,
                ("spec", "defaultHeaders", name),
                f"`{SEND_USER_ANNOTATION}` already sets this header to the conversation's owner",
                hint="remove the header",
                sensitive=True,
            )


def _refuse(document: Document, problem: str, hint: str) -> Diagnostic:
    message = f"`{SEND_USER_ANNOTATION}` {problem}"
    return document.diagnostic(Reason.INVALID_SPEC, SEND_USER_FIELD, message, hint=hint)
