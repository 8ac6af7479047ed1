"""Tell the user of `show` what to do about abilities that we could not work out.

An agent has the ability `unknown` if, for example, it calls a server that is not in our catalog, or refers to
a sub-agent that is not in Git. The remedy depends on the cause. For a server, we print an annotation that
lists its tools, so that its owner only has to fill in what each of them does (see `claims.py`).

The lines contain names from manifests, and the caller must escape them.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from kagent_render.manifests.annotations import ABILITIES_ANNOTATION
from kagent_render.manifests.toolpins import Ability
from kagent_review.access.profiles import Profile, ToolPower
from kagent_review.access.report import format_names
from kagent_review.access.steps import step_at

_UNKNOWN_ADVICE: Final = {
    True: "These were not found, so their effect is unknown. Deploy them from Git, or use `--cluster`:",
    False: "The effect of these is unknown. Review them by hand, and limit their accounts and Secrets:",
}
"""The heading for the causes that no annotation can resolve, by whether they are missing objects."""


def _is_unknown(way: ToolPower) -> bool:
    return way.power.ability is Ability.UNKNOWN and way.power.is_shown


def summarize_unknown(profiles: Iterable[Profile]) -> list[str]:
    """Return a line for each remedy, which names the agents whose unknown abilities it would resolve."""
    agents: defaultdict[str, list[str]] = defaultdict(list)
    for profile in profiles:
        for tool, power in filter(_is_unknown, profile.list_tool_powers()):
            if profile.is_rejected:
                remedy = "correct the errors that stop compilation"
            elif profile.is_installed_elsewhere:
                remedy = "only its plugins are in Git, so add `--cluster` to read the agent itself"
            elif tool.server and not power.bound:
                remedy = "pin the tools with `kagent-apply tools pin`, or classify them in an annotation"
            elif tool.is_missing:
                remedy = "deploy the missing objects from Git, or use `--cluster`"
            else:
                remedy = "review the programs and roles by hand"
            agents[remedy].append(f"{profile.namespace}/{profile.name}")
    return [f"unknown for {format_names(names)}: {remedy}" for remedy, names in agents.items()]


def explain_unknown(profiles: Iterable[Profile]) -> Iterator[str]:
    """Yield the lines that say what to do about each unknown ability, such as an annotation to fill in."""
    tools_by_server: dict[str, dict[str, set[Ability]]] = {}
    other_causes: dict[bool, dict[str, None]] = {}
    for profile in profiles:
        if profile.is_rejected or profile.is_installed_elsewhere:
            continue  # Its errors or its description say what to do.
        for tool, power in filter(_is_unknown, profile.list_tool_powers()):
            # Only a role can make the effect of a tool unknown if the catalog describes it.
            if (server := tool.server) and not power.bound:
                holder = server.claims.step.document or server.origin.document
                missing = f"the {server.title}, after you deploy it from Git"
                place = str(step_at(holder, "metadata")) if holder else missing
                # Keep the existing claims, so that the new annotation can replace the old one.
                tools = tools_by_server.setdefault(place, dict(server.claims.by_name))
                tools.setdefault(tool.name, {Ability.UNKNOWN})
            else:
                other_causes.setdefault(tool.is_missing, {})[str((tool.origin, *power.via)[-1].text)] = None
    for is_missing, causes in other_causes.items():
        yield from ("", _UNKNOWN_ADVICE[is_missing], *(f"  {cause}" for cause in causes))
    for place, tools in tools_by_server.items():
        yield from ("", f"To classify its tools, annotate {place}:", f"  {ABILITIES_ANNOTATION}: |")
        yield "    # [] or any of: read-secrets, change-cluster, run-code, send-data, write"
        for name, abilities in tools.items():
            yield f"    {json.dumps(name)}: [{', '.join(sorted(abilities))}]"
