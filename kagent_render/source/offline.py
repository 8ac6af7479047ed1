"""A flag that lets kustomize and Helm run under `--offline`, which otherwise forbids subprocesses."""

from contextvars import ContextVar
from typing import Final

STARTING_OFFLINE_PROGRAM: Final = ContextVar("starting_offline_program", default=False)
"""True while kustomize or Helm is started on files that are known to have no remote references."""
