"""Find example files that the docs quote in full. Run this module to update the quoted copies."""

from __future__ import annotations

from collections.abc import Iterator

from tests.docs.markdown import Block, code_blocks, read_page
from tests.support import REPOSITORY

PAGES = sorted(path.relative_to(REPOSITORY).as_posix() for path in (REPOSITORY / "docs").rglob("*.md"))
EXAMPLES = "examples/"


def embedded() -> Iterator[tuple[str, Block]]:
    """Yield (page, block) for each code block that names a file under `examples/`."""
    for name in PAGES:
        yield from (
            (name, block) for block in code_blocks(read_page(name)) if block.path.startswith(EXAMPLES)
        )


def record() -> None:
    """Replace each quoted copy with the file's current contents."""
    for name, block in embedded():
        fence = f"```{block.language} {block.path}\n"
        text = read_page(name).replace(f"{fence}{block.text}```\n", f"{fence}{read_page(block.path)}```\n")
        (REPOSITORY / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    record()
