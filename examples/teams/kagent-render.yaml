apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  sources: ["platform/**/*.yaml"] # A team's files count only through its entry point.
  entrypoints:
  - {kustomize: namespaces/billing, namespace: billing}
  - {kustomize: namespaces/support, namespace: support}
  substrate:
    previewGates: [] # Keep snapshots in Substrate's own bucket.
