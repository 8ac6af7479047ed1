"""Print the commands of "Try it with Substrate", up to the one that tests Substrate.

The `compatibility` workflow runs them. They come from the guide, so that it tests what a reader would type.
"""

import re
from pathlib import Path

_GUIDE = Path(__file__).parents[1] / "docs/guides/trial.md"


def read_commands(page: str) -> str:
    """Return the section's `sh` blocks as one script. The blocks after `doctor` need a real API key."""
    section = page.partition("\n## Try it with Substrate\n")[2]
    script = ""
    for block in re.finditer(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL):
        script += block[1]
        if "doctor --exercise" in block[1]:
            return script
    raise SystemExit('error: the guide has no `doctor --exercise` under "Try it with Substrate"')


if __name__ == "__main__":
    print(read_commands(_GUIDE.read_text(encoding="utf-8")), end="")
