"""The manifests of a project with skills."""

from __future__ import annotations

ZEROS = "0" * 64
SKILL = "---\nname: {name}\ndescription: Does one thing.\n---\n"
CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  substrate:
    workerPool: pool
    snapshotLocation: s3://snapshots/team
  artifacts:
    s3:
      endpoint: {endpoint}
"""
SHARED = f"""\
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {{namespace: team, name: runtime}}
spec:
  python: {{}}
  workload: {{image: "registry.example.com/runtime@sha256:{ZEROS}"}}
  allowedAgentTemplates: {{selector: {{}}}}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {{namespace: team, name: model}}
spec: {{provider: OpenAI, model: gpt-5-mini}}
"""
