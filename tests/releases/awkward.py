"""Sources that reach the rules of the YAML writer and of the masks, which ordinary projects do not.

The server writes a lock again to verify it, and `verify` makes a plugin's copy again. Both compare the bytes,
so a later release must write and mask exactly as the earlier ones did.
"""

from __future__ import annotations

import gzip
from pathlib import Path

from kagent_render.agentplugin.contents import dump_contents
from tests.awkward_text import FRAGMENTS
from tests.render.agentplugin.copies import build_image
from tests.render.shop import Shop

_VISIBLE = "Zo\xeb \u65e5\u672c\u8a9e \u05e9\u05dc\u05d5\u05dd \u2764\ufe0f 1\ufe0f\u20e3 \U0001f600"
_INVISIBLE = "\u200c\u200d\u200e\u200f\u2060\u2066\u034f\u061c\u180e\u3164\ufe0f\U000e0100"
_REFUSED = "\x7f\x85\x9f\ufffe\uffff"
"""A prompt cannot have these, because kustomize would reject or change them. A plugin's file can."""
_PROMPTS = {
    "fragments": "".join(f"a{fragment}b\n" for fragment in FRAGMENTS if fragment not in _REFUSED),
    "invisible": "".join(f"a{character}b\n" for character in _INVISIBLE),
    "joined-emoji": "Sign with \U0001f469\u200d\U0001f4bb.\nBe brief.\n",
    "block": f"{_VISIBLE}\n\n  indented\twith a tab\n# no comment\n---\n\n",
    "unterminated": "One.\nTwo.",
    "indented": "  One.\n\tTwo. \r\n",
    "quotes": 'Say: "it\'s C:\\temp".',
    "plain": _VISIBLE,
    "number": "1_000",
}

_VALUE = "k3Jd9XqL2mVb7RtY5wZc8NfA1sHe4UoP6iGx"
_PLUGIN_LINES = (
    # Well-known tokens. They are put together here, so that no scanner takes this file for a leak.
    *(prefix + _VALUE for prefix in ("sk-", "ghp_", "hf_", "npm_", "gsk_", "glpat-", "xoxb-1", "xapp-1")),
    *(prefix + _VALUE for prefix in ("AIza", "ya29.", "sk_live_", "hooks.slack.com/services/T1/B1/")),
    *(prefix + _VALUE * 2 for prefix in ("ABSK", "github_pat_")),
    "AKIA" + _VALUE[:16].upper(),
    f"eyJ{_VALUE}.eyJ{_VALUE}.{_VALUE}",
    # Each of these has its own value, because a value that is masked once is masked everywhere.
    f"postgres://app:a{_VALUE}@db",
    f"https://b{_VALUE}@git.example.com",
    f"curl -u app:c{_VALUE}",
    f"mysql -pd{_VALUE}",
    f"https://chat.example.com/api/webhooks/1/e{_VALUE}",
    f'WEBHOOK = "https://chat.example.com/hooks/f{_VALUE}"',
    f'API_KEY = "g{_VALUE}"',
    f"Bearer h{_VALUE}",
    f"print('h{_VALUE}')",
    'password = "qwhzkvbnmxplrtds"',
    'token = "aaaa1bbbb2cccc"',
    # These are shown.
    'token = "aaaa1bbbbcccc2"',
    'key = "getPodLogsByNameV2"',
    'key = "a1b2c3d4e"',
    f'COMMIT = "i{_VALUE}"',
    "ghp_" + _VALUE[:29],
    _VISIBLE,
    _INVISIBLE,
    "trailing space ",
    "carriage return\r",
)
_PLUGIN_FILES = {
    "tools.py": "\n".join(_PLUGIN_LINES),
    "README.md": "".join(f"a{fragment}b\n" for fragment in FRAGMENTS),
    "signing.txt": "-----BEGIN {0}-----\n{1}\nQQ==\n-----END {0}-----\n".format("PRIVATE KEY", _VALUE * 2),
}


def write_awkward_project(root: Path) -> None:
    """Write and render a project with one agent for each way in which the YAML writer spells a prompt."""
    root.mkdir()
    shop = Shop(root)
    for name, prompt in _PROMPTS.items():
        inline = shop.inline | {"systemPrompt": prompt}
        shop.add("Agent", name, template={"inline": inline}, harnessRef={"name": "runtime"})
    shop.lock()


def freeze_plugin(target: Path) -> None:
    """Save a plugin's files and their copy. The files are compressed, to keep scanners from their tokens."""
    target.mkdir()
    for name, text in _PLUGIN_FILES.items():
        (target / f"{name}.gz").write_bytes(gzip.compress(text.encode(), mtime=0))
    (target / "copy.yaml").write_bytes(copy_plugin(target))


def copy_plugin(directory: Path) -> bytes:
    """Return the copy that today's code makes of the files that `freeze_plugin` saved."""
    files = {path.stem: gzip.decompress(path.read_bytes()) for path in sorted(directory.glob("*.gz"))}
    return dump_contents([("", build_image(files))])
