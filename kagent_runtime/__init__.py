"""kagent-runtime, which runs the agents inside one Substrate sandbox. See docs/reference/runtimes.md."""

from importlib.util import find_spec
from typing import Final

__version__ = "0.1.0"

ENGINES: Final = {
    "python": ("runtime", "pydantic_ai"),
    "claude": ("claude", "claude_agent_sdk"),
    "codex": ("codex", "openai_codex"),
}
"""Maps each engine (the code that answers messages) to its pip extra and the module that it imports."""


def missing_extra(engine: str) -> str | None:
    """Return what to install for an engine, such as `kagent-gitops[claude]`, or None if it is installed."""
    extra, module = ENGINES[engine]
    return None if find_spec(module) else f"kagent-gitops[{extra}]"
