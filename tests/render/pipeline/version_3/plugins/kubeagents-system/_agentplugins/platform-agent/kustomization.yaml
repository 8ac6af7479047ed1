# Written by kagent-render: edits are replaced.
# The changes that the gke-labs/kube-agents@f4e8b934 operator would make for
# PlatformAgent kubeagents-system/platform-agent and its plugins.
# If the operator manages this agent, use this Component only as a preview.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: configmap.yaml
  target:
    version: v1
    kind: ConfigMap
    name: platform-agent-config
    namespace: kubeagents-system|default
- path: gateway.yaml
  target:
    group: apps
    version: v1
    kind: Deployment|StatefulSet
    name: platform-agent-gateway
    namespace: kubeagents-system|default
