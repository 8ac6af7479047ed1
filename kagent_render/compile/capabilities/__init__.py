"""Versioned records of what each adapter and pinned runtime can do; authors never claim them.

The names that a capability record may use, and what kind of value each has.

A capability record: one adapter with one pinned runtime, and what conformance runs proved of it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.api.hub import PROVIDER_BLOCKS

if TYPE_CHECKING:
    from kagent_render.compile.bundle import Requirement


FLAG: Final = "flag"
COUNT: Final = "count"
MEMBERS: Final = "members"

_ALLOWED_MEMBERS: Mapping[str, tuple[str, ...]] = {
    "childTools": ("own", "fewer"),
    "mcpTransports": ("streamable-http", "sse"),
    "modelProviders": tuple(PROVIDER_BLOCKS),
}
_OPTION = re.compile(rf"(?:{'|'.join(PROVIDER_BLOCKS)})\.[A-Za-z][A-Za-z.]{{0,62}}")
_MODALITY = re.compile("[a-z][a-z0-9./+-]{0,62}")


CAPABILITY_DESCRIPTIONS: Mapping[str, str] = {
    "nativeAgentTools": "Shared agents run in the runtime of their parent",
    "maxNativeAgentDepth": "how many Shared levels may follow each other",
    "dedicatedAgentTools": "Dedicated agents are called through one MCP tool each",
    "mcpInjection": "MCP servers of a template are configured with exactly the selected tools",
    "streaming": "a turn is streamed as it comes",
    "interruption": "a turn can be stopped",
    "inputRequired": "a turn can wait for the caller",
    "approvals": "a tool can wait for approval",
    "inputModalities": "what a caller may send",
    "outputModalities": "what an agent may answer",
    "resume": "a conversation goes on after its runtime was suspended",
    "checkpoint": "a checkpoint holds everything of a conversation",
    "skills": "the root's skills are loaded, and no others",
    "childSkills": "the skills of a Shared agent are loaded for that agent",
    "childTools": "a Shared agent may have `own` tools that its parent lacks, or `fewer` than its parent",
    "privateDedicatedTools": "Dedicated agents of a parent are out of reach of its Shared agents",
    "childModels": "a Shared agent may have another model than its parent",
    "mcpTransports": "how MCP servers may be reached",
    "mcpCredentials": "a header of an MCP server may be a Secret's value",
    "modelProviders": "whose models an agent may have",
    "modelOptions": "the options of a ModelConfig that reach the model",
}
"""One line for each name, for the documentation."""

CapabilityValue = bool | int | str | tuple[str, ...]
"""True or False, a depth, `unproven`, or the members of a list such as modalities."""

UNPROVEN = "unproven"
"""What no conformance run has shown yet: never enabled."""

CAPABILITY_TYPES: Mapping[str, str] = {
    # The Harness status (facts 1.1)
    "nativeAgentTools": FLAG,
    "maxNativeAgentDepth": COUNT,
    "dedicatedAgentTools": FLAG,
    "mcpInjection": FLAG,
    "streaming": FLAG,
    "interruption": FLAG,
    "inputRequired": FLAG,
    "approvals": FLAG,
    "inputModalities": MEMBERS,
    "outputModalities": MEMBERS,
    "resume": FLAG,
    "checkpoint": FLAG,
    # What a boundary can need beyond that (decision 25)
    "skills": FLAG,
    "childSkills": FLAG,
    "childTools": MEMBERS,
    "privateDedicatedTools": FLAG,
    "childModels": FLAG,
    "mcpTransports": MEMBERS,
    "mcpCredentials": FLAG,
    "modelProviders": MEMBERS,
    "modelOptions": MEMBERS,
}
"""`true`, `false` or `unproven`; a count may be a number, and members the list of those that are there."""


def is_member(capability: str, text: str) -> bool:
    """Whether a capability can hold a member: another one would deny, or prove, what nothing can need."""
    if capability in _ALLOWED_MEMBERS:
        return text in _ALLOWED_MEMBERS[capability]
    return (_OPTION if capability == "modelOptions" else _MODALITY).fullmatch(text) is not None


def describe_members(capability: str) -> str:
    """What the members of a capability look like, for a hint."""
    if capability in _ALLOWED_MEMBERS:
        return f"one of {', '.join(f'`{member}`' for member in _ALLOWED_MEMBERS[capability])}"
    return "`PROVIDER.option`, such as `OpenAI.seed`" if capability == "modelOptions" else "`text`"


@dataclass(frozen=True, slots=True)
class Capability:
    """One value of a record, and what showed it: the conformance run, or the reason of a denial.

    `others_open` is set where nobody has shown anything of the members that the value does not list.
    """

    value: CapabilityValue
    evidence: str = ""
    others_unproven: bool = False


def format_capability(capability: Capability) -> str:
    """A value in a few words."""
    value = capability.value
    if isinstance(value, tuple):
        return ", ".join((*value, *(["others unproven"] if capability.others_unproven else []))) or "none"
    return str(value).lower() if isinstance(value, bool) else str(value)


_DENIED = Capability(False, "the record does not name it")


@dataclass(frozen=True, slots=True)
class CapabilityRecord:
    """What one runtime can do; `images` are the digests it holds for, `digest` that of the record itself."""

    name: str
    version: str
    adapter: str
    runtime_name: str
    runtime_version: str
    images: frozenset[str]
    default: bool
    capabilities: Mapping[str, Capability]
    digest: str

    @property
    def runtime(self) -> str:
        """The runtime and its version."""
        return f"{self.runtime_name} {self.runtime_version}"

    def capability(self, name: str) -> Capability:
        """What the record says of a capability; one that it does not name is denied."""
        return self.capabilities.get(name, _DENIED)

    def denies(self, requirement: Requirement) -> bool:
        """Whether the record says that the runtime lacks what a field needs, or has less of it."""
        found = self.capability(requirement.capability)
        value = found.value
        if isinstance(value, tuple):
            return requirement.member not in value and not found.others_unproven
        if isinstance(value, bool) or requirement.minimum is None:
            return not value
        return isinstance(value, int) and value < requirement.minimum

    def is_unproven(self, requirement: Requirement) -> bool:
        """Whether nobody has shown yet that the runtime has what a field needs."""
        found = self.capability(requirement.capability)
        if isinstance(found.value, tuple):
            return found.others_unproven and requirement.member not in found.value
        return found.value == UNPROVEN


def choose_record(records: Sequence[CapabilityRecord], adapter: str, image: str) -> CapabilityRecord | None:
    """The record that names the image's digest, else the adapter's default."""
    candidates = [record for record in records if record.adapter == adapter]
    digest = image.rpartition("@")[2]
    by_image = [record for record in candidates if digest in record.images]
    return next(iter(by_image or [record for record in candidates if record.default]), None)
