apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {namespace: both-profiles, name: platform-agent}
spec:
  harness: {clusterName: cluster-a, location: us-central1-a, projectId: example-project}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: both-profiles, name: gkestockoutinvestigator}
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111
  targetProfile: platform
  config: |
    approvals:
      cron_mode: approve
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: both-profiles, name: pubsubplatform}
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/pubsub-platform@sha256:2222222222222222222222222222222222222222222222222222222222222222
  config: |
    platform_toolsets:
      pubsub: [hermes-cli, stockout]
