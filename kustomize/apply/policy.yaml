# Denies every request. Replace this file with your own rules; see docs/guides/access-control.md.
apiVersion: apply.kagent.dev/v1alpha1
kind: AccessPolicy
spec:
  rules: []
