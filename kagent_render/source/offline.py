"""The exception to the rule that `--offline` starts no programs."""

from contextvars import ContextVar
from typing import Final

STARTING_OFFLINE_PROGRAM: Final = ContextVar("starting_offline_program", default=False)
"""True while kustomize or Helm is started on files that are known to have no remote references."""
