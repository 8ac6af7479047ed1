apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kagent-apply
spec:
  maxUnavailable: 1
  # An unready Pod serves no traffic, so it should not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: kagent-apply
