# Written by kagent-render: edits are replaced.
# The changes that the gke-labs/kube-agents@f4e8b934 operator would make for
# PlatformAgent every-setting/concierge and its plugins.
# If the operator manages this agent, set `spec.pluginTarget: operator` instead.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: configmap.yaml
    target:
      version: v1
      kind: ConfigMap
      name: concierge-config
      namespace: every-setting|default
  - path: gateway.yaml
    target:
      group: apps
      version: v1
      kind: Deployment|StatefulSet
      name: concierge-gateway
      namespace: every-setting|default
