"""kagent-runtime, which runs the agents inside one Substrate sandbox. See docs/reference/runtimes.md.

The runtime has two halves, which meet at the interface in `engine.py`.

The modules at this level are the *actor*, which knows about tasks and events but calls no model or tool.
`process.py` starts it with the settings that `config.py` parses. `server.py` receives the calls of
kagent-apply, and `tasks.py` runs one task at a time and saves its events. `skills.py` and `replay.py` read
the skills and the earlier tasks that kagent-apply uploads. The package `protocol` defines all these calls,
and is the only part of the runtime that kagent-apply imports.

The other packages are the *engine*, which answers each message. Each imports only from those listed after it:

- `agent` runs the loop of model requests and tool calls.
- `models` sends a conversation to a model, through pydantic-ai, Claude Code or Codex.
- `tools` runs the tools that the model asks for.
- `providers` knows the keys, errors and rate limits of model providers.
- `common` traces calls and checks HTTP responses.
"""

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
