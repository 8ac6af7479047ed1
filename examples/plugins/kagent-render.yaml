apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  kubeVersion: "1.35"   # the cluster's version; image volumes are enabled by default since 1.35
