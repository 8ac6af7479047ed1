apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  kubeVersion: "1.35"
  pluginTarget: kustomize
