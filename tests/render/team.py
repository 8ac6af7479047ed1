"""A sample root of kagent 1.0 Agents that uses every kind of input, and helpers to edit and inspect it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from kagent_render.common.formats.yaml_reader import read_yaml
from tests.running import object_name

ZEROS = "0" * 64
ONES = "1" * 64
PAIR = "team/runtime/lead"
PAIR_DIRECTORY = "rendered/team/runtime/lead"
LOCK = f"{PAIR_DIRECTORY}/revision.lock.yaml"

CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  controller:
    name: kagent-controller
"""


HARNESS = f"""\
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata: {{namespace: team, name: runtime}}
spec:
  kagent: {{}}
  workload:
    image: registry.example.com/runtime@sha256:{ZEROS}
  env:
  - name: LEVEL
    value: info
  substrate:
    workerPoolRef: {{name: pool}}
    snapshotPolicy: {{location: "s3://snapshots/team"}}
"""

LEAD = """\
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {namespace: team, name: lead, labels: {owner: search}}
spec:
  harnessRef: {name: runtime}
  template: {ref: {name: lead}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  namespace: team
  name: lead
  labels:
    tier: gold
  annotations:
    render.kagent.dev/dedicated: critic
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
  - subAgent:
      name: helper
      description: Helps.
      templateRef: {name: helper}
  - subAgent:
      name: critic
      description: Doubts.
      templateRef: {name: critic}
"""

MEMBER = """\
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {{namespace: team, name: {0}}}
spec:
  harnessRef: {{name: runtime}}
  template: {{ref: {{name: {0}}}}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata: {{namespace: team, name: {0}, labels: {{tier: silver}}}}
spec:
  modelConfig: {{name: aws}}
  systemPrompt: You are the {0}.
"""

INPUTS = """\
apiVersion: api.kagent.dev/v1alpha3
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
  AWS_BEARER_TOKEN_BEDROCK: not-kept
---
apiVersion: api.kagent.dev/v1alpha3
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

DEDICATED = "  annotations:\n    render.kagent.dev/dedicated: critic\n"
"""The lines of `lead.yaml` that give the critic its own sandbox, which kagent's controller cannot do."""


def write_team(directory: Path) -> Path:
    """Write the manifests of the sample team without rendering them."""
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in FILES.items():
        (directory / name).write_text(text)
    return directory


def write_plain_team(directory: Path) -> Path:
    """Write the team as a user of kagent's controller has it before `init`, without a RenderConfig."""
    write_team(directory)
    (directory / "kagent-render.yaml").unlink()
    edit(directory / "lead.yaml", DEDICATED, "")
    return directory


def append(path: Path, text: str) -> None:
    """Add lines to a file. An agent's file ends with its template's spec, and `lead.yaml` with its tools."""
    path.write_text(path.read_text() + text)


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
    return {object_name(path.read_bytes()) for path in (directory / pair / "actortemplates").glob("*.yaml")}


def add_warning(directory: Path) -> None:
    """Set a model option that causes one CapabilityUnproven warning."""
    edit(directory / "inputs.yaml", "  bedrock:\n", "  bedrock:\n    readTimeout: 60\n")
