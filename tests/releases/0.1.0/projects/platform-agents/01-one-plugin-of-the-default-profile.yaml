apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {namespace: default-profile, name: platform-agent}
spec:
  harness: {clusterName: cluster-a, location: us-central1-a, projectId: example-project}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: default-profile, name: stockouthandler}
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/stockouthandler:v1.0.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
  imagePullPolicy: IfNotPresent
  env:
  - name: SLACK_API_TOKEN
    valueFrom:
      secretKeyRef:
        name: slack-secrets
        key: api-token
  config: |
    platform_toolsets:
      google_chat:
        - stockout
