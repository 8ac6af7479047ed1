# Applies the plugins to the operator's objects: `kubectl kustomize examples/plugins/gateway`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- configmap.yaml
- deployment.yaml
components:
- ../rendered/kubeagents-system/_agentplugins/platform-agent
