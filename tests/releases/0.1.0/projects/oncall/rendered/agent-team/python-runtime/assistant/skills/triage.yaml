apiVersion: render.kagent.dev/v1alpha1
kind: PreparedSkill
metadata:
  namespace: agent-team
  name: triage-d25682f43f03
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  name: triage
  files:
    - path: SKILL.md
      content:
        - |
          ---
          name: triage
          description: How to find out why a pod is failing.
          ---
          Read the events first, then the logs. Delete a pod only if a controller will replace it.
  digest: sha256:b4ea64974b049b57a46e37db59af892517ce95a7ec4209dd5851185ccb668d82
