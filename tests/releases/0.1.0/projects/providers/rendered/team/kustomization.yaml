# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - runtime/anthropic
  - runtime/anthropic-vertex
  - runtime/azure
  - runtime/foundry
  - runtime/gemini
  - runtime/ollama
  - runtime/openai
  - runtime/vertex
