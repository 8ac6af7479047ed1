apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: agents
spec:
  sourceRef:
    kind: GitRepository
    name: agents
  path: ./rendered
  interval: 10m
  retryInterval: 1m
  timeout: 10m
  prune: true
  serviceAccountName: agents
  dependsOn:
  # The Kustomization that installs kagent-apply and its CRDs.
  - name: kagent-apply
    namespace: flux-system
  # Wait until kagent-apply can create each agent.
  wait: true
  healthCheckExprs:
  - apiVersion: render.kagent.dev/v1alpha1
    kind: PreparedRevision
    failed: has(status.conditions) && status.conditions.exists(c, c.type == 'Stalled' && c.status == 'True')
    current: has(status.conditions) && status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
  # Prompts may contain `${NAME}`. Those objects are annotated with
  # `kustomize.toolkit.fluxcd.io/substitute: disabled`, so adding `postBuild` does not change them.
