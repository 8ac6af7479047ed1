apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  pluginTarget: operator   # the default; `kustomize` writes a Component instead
  kubeVersion: "1.35"   # the cluster's version; image volumes are enabled by default since 1.35
