apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {namespace: degraded, name: mounting}
spec:
  harness: {clusterName: cluster-a, location: us-central1-a, projectId: example-project}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: applied, generation: 7}
spec:
  agentRef: mounting
  image: registry.example.com/plugins/applied@sha256:0000000000000000000000000000000000000000000000000000000000000000
  config: |
    agent: {max_turns: 900}
    logging: {level: debug}
    approvals: {cron_mode: approve}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: brokenconfig}
spec:
  agentRef: mounting
  image: registry.example.com/plugins/brokenconfig@sha256:0000000000000000000000000000000000000000000000000000000000000000
  config: "- not a mapping"
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: my-plugin}
spec:
  agentRef: mounting
  image: registry.example.com/plugins/my-plugin@sha256:0000000000000000000000000000000000000000000000000000000000000000
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: myplugin}
spec:
  agentRef: mounting
  image: registry.example.com/plugins/myplugin@sha256:0000000000000000000000000000000000000000000000000000000000000000
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: sessionstore}
spec:
  agentRef: mounting
  image: registry.example.com/plugins/sessionstore@sha256:0000000000000000000000000000000000000000000000000000000000000000
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: noreference}
spec:
  agentRef: mounting
  image: "registry.example.com/No Reference"
  env:
  - name: LEFT_OUT
    value: "1"
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: pathfinder}
spec:
  agentRef: mounting
  image: registry.example.com/plugins/pathfinder@sha256:1111111111111111111111111111111111111111111111111111111111111111
  env:
  - name: PATH
    value: /opt/pathfinder
  - name: SESSION_KV_SALT
    value: pepper
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: degraded, name: orphan}
spec:
  agentRef: nobody
  image: registry.example.com/plugins/orphan@sha256:0000000000000000000000000000000000000000000000000000000000000000
