"""What a list of other users' instances or checkpoints has left out, because of the access policy."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Gaps:
    """The places in which a list could not look.

    Attributes:
        namespaces: Those in which the caller may list only what it owns.
        may_hide_namespaces: Whether the server may have namespaces that the caller cannot list at all.
        may_hide_agents: Whether the caller's `read-all` covers only some agents.
    """

    namespaces: tuple[str, ...] = ()
    may_hide_namespaces: bool = False
    may_hide_agents: bool = False

    def describe(self) -> list[str]:
        """Return a sentence for each gap. The list is empty if nothing was left out."""
        sentences = []
        for namespace in self.namespaces:
            sentences.append(f"namespace `{namespace}` is left out, because you may list only your own there")
        if self.may_hide_namespaces:
            sentences.append("the access policy may hide some namespaces from you")
        if self.may_hide_agents:
            sentences.append("the access policy may hide the conversations with some agents from you")
        return sentences
