apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata:
  namespace: agent-team
  name: python-runtime
spec:
  python: {}
  workload:
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  allowedAgentTemplates:
    selector:
      matchLabels:
        example.com/runtime: python
