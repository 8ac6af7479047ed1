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
  # ActorTemplates are immutable and named by their content, so they never need to be recreated.
  force: false
  serviceAccountName: agents
  dependsOn:
  # The Kustomization that installs Substrate and its CRDs.
  - name: substrate
    namespace: flux-system
  # Wait for every golden snapshot. Flux keeps waiting while an object has no status.
  wait: true
  healthCheckExprs:
  - apiVersion: ate.dev/v1alpha1
    kind: ActorTemplate
    failed: has(status.phase) && status.phase == 'Failed'
    current: has(status.phase) && status.phase == 'Ready'
  # Prompts may contain `${NAME}`. Those ActorTemplates are annotated with
  # `kustomize.toolkit.fluxcd.io/substitute: disabled`, so adding `postBuild` does not change them.
