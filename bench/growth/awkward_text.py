"""Check that repetitive text cannot stall the YAML writer, or a search for credentials or placeholders.

The server writes each applied object again to verify it, and searches it for placeholder images. The renderer
searches every prompt. Both get their text from people whom we do not trust, so a quadratic expression would
let one team stop the others.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from bench.growth.results import Result, Size, alternate, ratio_result
from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.redaction.detection import find_credentials
from kagent_render.redaction.evidence import locate_evidence, locate_prose_evidence

LIMIT = 15

_CHARACTERS_PER_TEMPLATE = 5
_UNITS = (
    " ",
    "\t",
    "\n",
    " \n",
    "a",
    "1",
    "a.",
    "-",
    ":",
    "\\",
    '["',
    "$(",
    "a=",
    "token=",
    'a="',
    "name=a value=b ",
    "http://a/Zx81Kq0Pw7Lm3Nv5B ",
)


def awkward_text(_directory: Path, size: Size) -> Iterator[Result]:
    """Compare texts of 50 KB with texts of 5 KB. Each text repeats one of the units."""
    length = size.templates * _CHARACTERS_PER_TEMPLATE
    processes = {
        "writing YAML": dump_yaml,
        "finding credentials": _search,
        "finding placeholders": _find_placeholders,
    }
    for name, process in processes.items():
        large, small = partial(_measure, process, length * size.factor), partial(_measure, process, length)
        label = f"CPU time of {name}, {size.factor} times the awkward text"
        yield ratio_result(label, alternate(large, small, size.rounds), LIMIT, f"{length:,} characters each")


def _search(text: str) -> None:
    locate_evidence.cache_clear()
    locate_prose_evidence.cache_clear()
    locate_evidence("prompt", text)
    locate_evidence("token", text)
    list(find_credentials(text))


def _find_placeholders(text: str) -> None:
    manifest = f"image: runtime@sha256:{'0' * 64}\nvalue: {text}"
    member = PreparedMember("", "agent", "", manifest.encode())
    PreparedRevision(AgentName("team", "runtime", "agent"), "", "", {}, (member,)).placeholder_images()


def _measure(process: Callable[[str], object], length: int) -> float:
    texts = [f"a{unit * (length // len(unit))}!" for unit in _UNITS]
    start = time.process_time()
    for text in texts:
        process(text)
    return time.process_time() - start
