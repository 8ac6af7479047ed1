apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: argocd
resources:
- platform.yaml
- project.yaml
- agents.yaml # or agents-with-plugin.yaml, or agents-by-namespace.yaml
