"""A sample root that uses every kind of input, and helpers to edit and inspect it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from kagent_render.common.formats.yaml_reader import read_yaml

ZEROS = "0" * 64
ONES = "1" * 64
PAIR = "team/runtime/lead"
PAIR_DIRECTORY = "rendered/team/runtime/lead"
LOCK = f"{PAIR_DIRECTORY}/revision.lock.yaml"

CONFIG = f"""\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ate.dev/v1alpha1
  controller:
    name: kagent-controller
  substrate:
    workerPool: pool
    snapshotLocation: s3://snapshots/team
    pauseImage: registry.example.com/pause@sha256:{ZEROS}
  retention:
    protect: true
"""

HARNESS = f"""\
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {{namespace: team, name: runtime}}
spec:
  python: {{}}
  workload:
    image: registry.example.com/runtime@sha256:{ZEROS}
  env:
  - name: LEVEL
    value: info
  allowedAgentTemplates:
    selector:
      matchLabels: {{runtime: python}}
"""

LEAD = """\
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: team
  name: lead
  labels:
    runtime: python
    tier: gold
spec:
  description: Leads.
  modelConfig: {name: aws}
  systemPrompt: |
    You lead.
    {{include "texts/rules"}}
  promptTemplate:
    dataSources:
    - name: texts
  tools:
  - mcp:
      server: {kind: RemoteMCPServer, name: search}
      tools: [find, open]
  - agent:
      name: helper
      description: Helps.
      templateRef: {name: helper}
  - agent:
      name: critic
      description: Doubts.
      isolation: Dedicated
      templateRef: {name: critic}
  harnesses:
    include:
    - name: runtime
"""

MEMBER = """\
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {{namespace: team, name: {0}, labels: {{runtime: python}}}}
spec:
  modelConfig: {{name: aws}}
  systemPrompt: You are the {0}.
  harnesses:
    include:
    - name: runtime
"""

INPUTS = """\
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: aws}
spec:
  provider: Bedrock
  model: some-model
  apiKeySecret: aws
  bedrock:
    region: eu-central-1
---
apiVersion: v1
kind: Secret
metadata: {namespace: team, name: aws}
stringData:
  AWS_ACCESS_KEY_ID: not-kept
  AWS_SECRET_ACCESS_KEY: not-kept
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: search}
spec:
  description: Searches.
  url: https://search.example.com/mcp
---
apiVersion: v1
kind: ConfigMap
metadata: {namespace: team, name: texts}
data:
  rules: Be brief.
  unused: Nobody reads this.
"""

FILES = {
    "kagent-render.yaml": CONFIG,
    "harness.yaml": HARNESS,
    "lead.yaml": LEAD,
    "helper.yaml": MEMBER.format("helper"),
    "critic.yaml": MEMBER.format("critic"),
    "inputs.yaml": INPUTS,
}


def write_team(directory: Path) -> Path:
    """Write the manifests of the sample team without rendering them."""
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in FILES.items():
        (directory / name).write_text(text)
    return directory


def switch_to_ateapi(directory: Path) -> Path:
    """Switch the team to the `ateapi/v1` target, which needs a Bedrock bearer token."""
    edit(directory / "kagent-render.yaml", "ate.dev/v1alpha1", "ateapi/v1")
    edit(directory / "inputs.yaml", "AWS_ACCESS_KEY_ID", "AWS_BEARER_TOKEN_BEDROCK")
    return directory


def edit(path: Path, old: str, new: str) -> None:
    """Replace text that occurs exactly once in a file."""
    text = path.read_text()
    assert text.count(old) == 1, f"{old!r} occurs {text.count(old)} times"
    path.write_text(text.replace(old, new))


def lock_spec(directory: Path, path: str = LOCK) -> Any:
    """Read the `spec` of a lock."""
    return read_yaml((directory / path).read_bytes())[0].value["spec"]


def actor_templates(directory: Path, pair: str = PAIR_DIRECTORY) -> set[str]:
    """Return the names of the ActorTemplates in a pair's directory."""
    return {path.stem for path in (directory / pair / "actortemplates").glob("*.yaml")}


def add_warning(directory: Path) -> None:
    """Set a model option that causes one CapabilityUnproven warning."""
    edit(directory / "inputs.yaml", "  bedrock:\n", "  bedrock:\n    readTimeout: 60\n")
