apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: kagent-apply
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: kagent-apply
  podMetricsEndpoints:
  # Otherwise the Pod's namespace would replace the agent's in the label `namespace`.
  - port: metrics
    honorLabels: true
