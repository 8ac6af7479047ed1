"""The RenderConfig and Harness of the runtime tests."""

from __future__ import annotations

_ZEROS = "0" * 64
CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  substrate:
    workerPool: pool
    snapshotLocation: s3://snapshots/team
"""
_HARNESS = f"""\
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {{{{namespace: team, name: runtime}}}}
spec:
  {{variant}}: {{{{}}}}
  workload: {{{{image: "registry.example.com/runtime@sha256:{_ZEROS}", command: [/runtime]}}}}
  allowedAgentTemplates: {{{{selector: {{{{}}}}}}}}
"""


def harness(variant: str) -> str:
    return _HARNESS.format(variant=variant)
