apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  entrypoints:
  - kustomize: .
