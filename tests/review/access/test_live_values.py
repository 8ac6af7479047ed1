"""A cluster's free-form values are not in Git, so no output shows them."""

import json
import re

import pytest
import yaml
from kagent_review.inventory.cluster import Kubectl, read_dump

from tests.review.access.objects import Json, model, to_yaml
from tests.review.inventory.repository import Repository
from tests.running import run

# Each planted word ends in the name of its field, so that a failure says which one is shown.
DUMP = """
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {name: chat, annotations: {note: tulipannotation}}
spec:
  provider: OpenAI
  model: small
  apiKeySecret: openai
  apiKeySecretKey: key
  defaultHeaders: {X-Team: tulipdefaultheader}
  openAI: {baseUrl: "https://llm.example.com/v1?team=tulipmodelquery"}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {name: local}
spec:
  provider: Ollama
  model: small
  ollama: {host: "http://ollama.ops.svc/password=tulippath", options: {a: tulipoption}}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {name: wiki}
spec:
  description: Wiki
  url: https://wiki.example.com/mcp?team=tulipquery
  headersFrom:
  - {name: X-Team, value: tulipheader}
  - {name: X-Site, valueFrom: {type: ConfigMap, name: settings, key: site}}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {name: broken}
spec:
  description: Broken
  url: wiki.example.com/mcp?team=tulipinvalid
  headersFrom: [{name: A, value: [tuliplist]}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {site: tulipdata, settings.yaml: "mode: tulipfile", UPSTREAM_URL: "https://a.example.com/?a=tulipaddress"}
---
apiVersion: kagent.dev/v1alpha1
kind: MCPServer
metadata: {name: orders}
spec:
  transportType: stdio
  deployment:
    image: example.com/orders:1?a=tulipimage
    cmd: tulipcommand
    args: [tulipbare, --mode=tulipjoined, --site, tulipvalue, -ptulipshort]
    env: {MODE: tulipvariable, name: tulipnamed}
    configMapRefs: [{name: settings}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: orders, annotations: {eks.amazonaws.com/role-arn: tuliprole}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: orders
  annotations:
    nginx.ingress.kubernetes.io/auth-url: tulipauth
    nginx.ingress.kubernetes.io/satisfy: tulipbypass/*
spec:
  rules: [{host: orders.example.com, http: {paths: [{path: /, backend: {service: {name: orders}}}]}}]
---
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: clerk}
spec:
  type: Declarative
  description: Helps.
  skills: {gitRefs: [{name: a, url: "https://git.example.com/a.git?b=tulipskill", ref: main}]}
  declarative:
    modelConfig: chat
    systemMessage: Help.
    deployment:
      env: [{name: MODE, value: tulipagentvariable}]
      annotations: {note: tulippodannotation}
      extraContainers:
      - {name: side, image: side:1, command: [tulipside], args: [-c, tulipscript], workingDir: tulipdirectory,
         livenessProbe: {httpGet: {path: "/health?key=tulipprobe"}}}
      volumes: [{name: a, csi: {driver: a, volumeAttributes: {b: tulipattribute}}}]
    tools:
    - type: McpServer
      headersFrom: [{name: X-User, value: tuliptoolheader}]
      mcpServer: {apiGroup: kagent.dev, kind: RemoteMCPServer, name: wiki, toolNames: [search]}
    - type: McpServer
      mcpServer: {apiGroup: kagent.dev, kind: MCPServer, name: orders, toolNames: [find]}
---
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: reader}
spec:
  type: Declarative
  description: Helps.
  declarative:
    modelConfig: local
    systemMessage: Help.
    tools: [{type: McpServer, mcpServer: {apiGroup: kagent.dev, kind: RemoteMCPServer, name: broken}}]
---
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: porter}
spec:
  type: BYO
  description: Helps.
  byo: {deployment: {image: example.com/porter:1, cmd: tulipbyo, args: [tulipbyoargument]}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata: {name: next}
spec:
  {provider: OpenAI, model: small, apiKeySecret: openai, apiKeySecretKey: key,
   openAI: {baseUrl: "https://llm.example.com/v1?team=tulipnextquery"}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: RemoteMCPServer
metadata: {name: docs}
spec:
  description: Docs
  url: https://tulipuser@docs.example.com/mcp?team=tulipdocs
  headersFrom: [{name: A, value: tulipdocsheader}]
---
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata: {name: oven}
spec:
  kagent: {}
  env: [{name: MODE, value: tulipharness}, {name: OTEL_LOG_USER_PROMPTS, value: tulipcapture}]
  substrate: {workerPoolRef: {name: pool}, snapshotPolicy: {location: "s3://snapshots/a"}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {name: baker}
spec:
  harnessRef: {name: oven}
  template:
    inline:
      modelConfig: {name: next}
      systemPrompt: Bake.
      tools: [{mcp: {server: {kind: RemoteMCPServer, name: docs}}}]
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {name: warden}
spec:
  harness: {clusterName: a, location: b, projectId: c}
  deployment: {env: [{name: MODE, value: tulipplatform}]}
  security: {serviceAccountAnnotations: {iam.gke.io/gcp-service-account: tulipidentity}}
  telemetry: {otlpEndpoint: "https://traces.example.com?a=tulipcollector"}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {name: extra}
spec:
  agentRef: warden
  image: example.com/extra:1
  env: [{name: MODE, value: tulipplugin}]
  config: "platforms: {chat: {room: tulipconfig}}"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: kagent-controller}
spec:
  template:
    spec:
      containers:
      - name: main
        image: ghcr.io/kagent-dev/kagent/controller:1
        env: [{name: MODE, value: tulipcontroller}, {name: PROXY_URL, value: "https://p.example.com?a=tulipproxy"}]
"""


def write_dump() -> bytes:
    objects: list[Json] = list(yaml.safe_load_all(DUMP))
    for value in objects:
        value["metadata"] |= {"namespace": "ops", "uid": "1", "resourceVersion": "1"}
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}).encode()


@pytest.mark.parametrize(
    "command",
    [
        *(f"show -v -o {output}" for output in ("text", "json", "markdown", "html")),
        *(f"graph -o {output}" for output in ("text", "json", "mermaid", "dot")),
        *(f"diff -v -o {output}" for output in ("text", "json", "markdown", "html", "github")),
    ],
)
def test_no_output_has_a_planted_word(
    repo: Repository, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    if command.startswith("diff"):  # It takes no dump.
        monkeypatch.setattr(Kubectl, "log_in", lambda _: None)
        monkeypatch.setattr(Kubectl, "read", lambda *_: read_dump(write_dump()))
        monkeypatch.setattr(Kubectl, "read_rendered", lambda _: {})
        monkeypatch.setattr(Kubectl, "remove_defaults", lambda _, cluster, __: cluster)
        repo.write({"model.yaml": to_yaml([model()])})
        result = run(*command.split(), "--offline", "--cluster", cwd=repo.path)
    else:
        result = run(*command.split(), "--offline", "-f", "-", cwd=repo.path, stdin=write_dump())
    assert all(name in result.out for name in ("clerk", "porter", "baker", "warden"))
    assert set(re.findall(r".{0,60}tulip\w*", result.out + result.err)) == set()
