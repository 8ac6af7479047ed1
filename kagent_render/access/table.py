"""Format the table of agents and abilities that `show` starts with. The input is the JSON of `show`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

from kagent_render.common.diagnostics.markdown import code_span
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import plural
from kagent_render.manifests.toolpins import Ability

_Json = dict[str, Any]

_MAX_SCOPE_LENGTH: Final = 10
_NONE: Final = "·"
_LEGEND: Final = {
    "all": "all: in every namespace",
    "(": "(): only with approval",
    "~": "~: assumed",
    "?": "?: not ruled out",
}
_PAGE: Final = """\
<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>What agents can do</title>
<style>
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 70em; margin: 2em auto; padding: 0 1em }
table { border-collapse: collapse; display: block; overflow-x: auto }
th, td { border-bottom: 1px solid #8885; padding: .35em 1em; text-align: left; white-space: nowrap }
strong { color: light-dark(#b42318, #ff9492) }
code { font-size: 13px; overflow-wrap: anywhere; unicode-bidi: isolate }
</style>
"""


def _format_cell(agent: _Json, ability: Ability) -> str:
    entries, has_unknown = [], False
    for entry in agent["abilities"]:
        has_unknown |= entry["ability"] == Ability.UNKNOWN
        if entry["ability"] == ability:
            entries.append(entry)
    if not entries:
        return "?" if has_unknown else _NONE
    # A cell shows the worst case: what needs no approval, and then what applies in every namespace.
    entries = [entry for entry in entries if not entry["approval"]] or entries
    entries = [entry for entry in entries if entry["namespaces"] == ["*"]][:1] or entries
    namespaces: set[str] = set()
    for entry in entries:
        namespaces.update(entry["namespaces"])
    scope = "all" if namespaces == {"*"} else printable(",".join(sorted(namespaces))) or "yes"
    if len(scope) > _MAX_SCOPE_LENGTH:
        scope = f"{len(namespaces)} ns"
    if all(entry["assumed"] for entry in entries):
        scope = f"~{scope}"
    return f"({scope})" if entries[0]["approval"] else scope


def _is_unguarded(cell: str) -> bool:
    return not cell.startswith((_NONE, "?", "("))


def _can_leak_secrets(agent: _Json) -> bool:
    unguarded = {entry["ability"] for entry in agent["abilities"] if not entry["approval"]}
    return {Ability.READ_SECRETS, Ability.SEND_DATA} <= unguarded


def _list_rows(agents: Sequence[_Json]) -> list[list[str]]:
    counts = Counter(agent["id"] for agent in agents)
    rows = []
    for agent in agents:
        name = agent["id"] + (
            f" in {agent['environment'] or agent['project']}" if counts[agent["id"]] > 1 else ""
        )
        rows.append([printable(name), *(_format_cell(agent, ability) for ability in Ability)])
    return rows


def _format_legend(rows: Sequence[list[str]]) -> str:
    cells = " ".join(cell for row in rows for cell in row[1:])
    return "  ".join(text for mark, text in _LEGEND.items() if mark in cells)


def _format_warning(agents: Sequence[_Json]) -> str:
    count = sum(map(_can_leak_secrets, agents))
    return (
        f"{plural(count, 'agent')} can both read Secrets and send data out, without approval" if count else ""
    )


def format_table(agents: Sequence[_Json], style: Style) -> Iterator[str]:
    """Yield the lines of the table for a terminal."""
    # Headings take two lines, so that the table fits in 80 columns.
    words = [title.rpartition("-") for title in ("agent", *Ability)]
    headings = [[first for first, _, _ in words], [last for _, _, last in words]]
    rows = _list_rows(agents)
    widths = [max(map(len, column)) for column in zip(*headings, *rows, strict=True)]
    for heading in headings:
        yield style.bold("  " + "  ".join(map(str.ljust, heading, widths)).upper().rstrip())
    for agent, row in zip(agents, rows, strict=True):
        name, *cells = map(str.ljust, row, [*widths[:-1], 0])
        colored = [style.bad(cell) if _is_unguarded(cell) else style.dim(cell) for cell in cells]
        yield f"{style.bad('!') if _can_leak_secrets(agent) else ' '} {name}  {'  '.join(colored)}"
    if legend := _format_legend(rows):
        yield style.dim(f"  {legend}")
    if warning := _format_warning(agents):
        yield from ("", style.bad(f"! {warning}"))


def format_markdown(agents: Sequence[_Json], unreviewed: Sequence[_Json]) -> Iterator[str]:
    """Yield the lines of the table and of each agent's paths. Text from manifests is quoted as code."""
    rows = _list_rows(agents)
    yield from ("## What agents can do", "")
    if warning := _format_warning(agents):
        yield from (f"**⚠ {warning}.**", "")
    yield from (f"| agent | {' | '.join(Ability)} |", "|---" * (len(Ability) + 1) + "|")
    for agent, (name, *cells) in zip(agents, rows, strict=True):
        quoted = [f"**{code_span(cell)}**" if _is_unguarded(cell) else code_span(cell) for cell in cells]
        yield f"| {code_span(name)}{' **⚠**' if _can_leak_secrets(agent) else ''} | {' | '.join(quoted)} |"
    yield from ("", _format_legend(rows).replace("  ", "; "), "")
    for entry in unreviewed:
        yield f"- **Not read:** {code_span(entry['path'])}: {code_span(entry['reason'])}"
    for agent, (name, *_) in zip(agents, rows, strict=True):
        yield from ("", f"### {code_span(name)}", "") if agent["abilities"] else ()
        for entry in agent["abilities"]:
            summary = code_span(f"can {entry['summary']}")
            yield f"- {summary}" if entry["approval"] else f"- **{summary}**"
            for path in entry["via"]:
                yield f"  - Path: {code_span(path)}"


def format_html(agents: Sequence[_Json], unreviewed: Sequence[_Json]) -> str:
    """Return `format_markdown` as a page with no scripts or external resources."""
    from markdown_it import MarkdownIt  # slow to import

    parser = MarkdownIt("commonmark", {"html": False}).enable("table")
    return _PAGE + str(parser.render("\n".join(format_markdown(agents, unreviewed))))
