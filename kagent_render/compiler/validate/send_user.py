"""Refuse `render.kagent.dev/send-user` wherever no call would carry the user's name.

A team that sets the annotation relies on its tool server to keep users apart. If the name never arrived, a
careless server would let the model choose the user, so each of these problems is an error.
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

_SERVER_KINDS = ("RemoteMCPServer", "MCPServer")


def check_send_user(documents: Sequence[Document], config: RenderConfig) -> Iterator[Diagnostic]:
    """Report the annotation on an object that is no MCP server, and in a project for kagent's controller."""
    for document in (*documents, config.document):
        if SEND_USER_ANNOTATION not in as_mapping(get_field(document.value, "metadata", "annotations")):
            continue
        ref = document.ref
        if ref.kind not in _SERVER_KINDS or not list_api_versions(ref.group, ref.kind):
            hint = "move it to the RemoteMCPServer or MCPServer that needs the user's name"
            yield _refuse(document, "has no effect on this object", hint)
        elif config.written_for_controller and sends_user(document):
            hint = "remove it, and have the server identify users in another way"
            yield _refuse(
                document, "cannot work, because kagent's controller runs this project's agents", hint
            )


def _refuse(document: Document, problem: str, hint: str) -> Diagnostic:
    message = f"`{SEND_USER_ANNOTATION}` {problem}"
    return document.diagnostic(Reason.INVALID_SPEC, SEND_USER_FIELD, message, hint=hint)
