apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  pluginTarget: operator   # the default; `kustomize` writes a Component instead
  kubeVersion: "1.35"   # the cluster's version; below 1.35, the operator copies plugins instead of mounting them
