apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: agents
  namespace: agent-team
spec:
  sourceRef:
    kind: GitRepository
    name: agents
    namespace: flux-system
  path: ./agents/rendered
  interval: 10m
  retryInterval: 1m
  timeout: 10m
  prune: true
  serviceAccountName: agents
  dependsOn:
  - name: kagent-apply
    namespace: flux-system
  # Wait until kagent-apply can create each agent.
  wait: true
  healthCheckExprs:
  - apiVersion: render.kagent.dev/v1alpha1
    kind: PreparedRevision
    failed: has(status.conditions) && status.conditions.exists(c, c.type == 'Stalled' && c.status == 'True')
    current: has(status.conditions) && status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
  # Wait until kube-agents' operator has applied each AgentPlugin, if there are any.
  - apiVersion: kubeagents.x-k8s.io/v1alpha1
    kind: AgentPlugin
    failed: >-
      has(status.phase) && status.phase == 'Degraded' &&
      has(status.observedGeneration) && status.observedGeneration == metadata.generation
    current: >-
      has(status.phase) && status.phase == 'Ready' &&
      has(status.observedGeneration) && status.observedGeneration == metadata.generation
