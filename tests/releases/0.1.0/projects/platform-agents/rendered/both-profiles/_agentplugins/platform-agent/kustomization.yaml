# Written by kagent-render: edits are replaced.
# The changes that the gke-labs/kube-agents@f4e8b934 operator would make for
# PlatformAgent both-profiles/platform-agent and its plugins.
# If the operator manages this agent, set `spec.pluginTarget: operator` instead.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: configmap.yaml
    target:
      version: v1
      kind: ConfigMap
      name: platform-agent-config
      namespace: both-profiles|default
  - path: gateway.yaml
    target:
      group: apps
      version: v1
      kind: Deployment|StatefulSet
      name: platform-agent-gateway
      namespace: both-profiles|default
