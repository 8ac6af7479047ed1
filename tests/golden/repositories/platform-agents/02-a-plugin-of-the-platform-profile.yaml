apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {namespace: platform-profile, name: platform-agent}
spec:
  harness: {clusterName: cluster-a, location: us-central1-a, projectId: example-project}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: platform-profile, name: gkestockoutinvestigator}
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111
  targetProfile: platform
  config: |
    approvals:
      cron_mode: approve
