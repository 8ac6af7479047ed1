"""Name a single pin, so that a hint can tell `upgrade` to move that pin and no other.

A short name such as `triage` may also select an agent with that name, and a skill in another namespace.
A full name cannot:

    Harness/shop/runtime               the image of a Harness, or likewise of an AgentPlugin
    AgentTemplate/shop/clerk/triage    one skill, or the plugin that supplies that skill
    RenderConfig/python                one of the images in `kagent-render.yaml`
"""

from __future__ import annotations

from dataclasses import replace

from kagent_render.common.diagnostics.commands import HintedCommand
from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import get_field
from kagent_render.common.syntax import names_one_release


def name_pin(document: Document, field: FieldPath) -> str:
    """Return the full name of the pin at `field`. For a skill, any field of its `source` will do."""
    ref, field = document.ref, document.source_field(field)
    if field[:2] == ("spec", "images"):
        return f"{ref.kind}/{field[-1]}"
    parts = [ref.kind, ref.namespace, ref.name]
    if "source" in field:
        entry = get_field(document.value, *field[: field.index("source")])
        parts.append(get_field(entry, "name") or get_field(entry, "skills", 0))
    return "/".join(str(part) for part in parts if part)


def suggest_upgrade(document: Document, field: FieldPath, *options: str) -> HintedCommand:
    """Return the `upgrade` command that moves only the pin at `field`."""
    return HintedCommand("upgrade", options, (name_pin(document, field),))


def add_upgrade(diagnostic: Diagnostic, document: Document, field: FieldPath) -> Diagnostic:
    """End a hint such as "add the tag's digest" with the command that does this for the pin at `field`."""
    command = suggest_upgrade(document, field)
    return replace(diagnostic, hint=f"{diagnostic.hint} by running `{command}`", command=command)


def suggest_image_update(plugin: Document, output_branch: str | None) -> HintedCommand | None:
    """Return the command that locks the image to which an AgentPlugin's tag points now, if there is one.

    `upgrade` does not write to an output branch, and `commit --update-images` would move the images of all
    plugins. There, the user has to put the digest in the manifest. That is also so for a release tag such as
    `1.2.3`, which `upgrade` refuses to follow once it has moved.
    """
    field = ("spec", "image")
    if output_branch or names_one_release(get_field(plugin.value, *field).rpartition(":")[2]):
        return None
    return suggest_upgrade(plugin, field)
