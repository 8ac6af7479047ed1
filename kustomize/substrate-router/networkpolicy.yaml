apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: atenet-router-from-kagent-apply
spec:
  podSelector:
    matchLabels:
      app: atenet-router
  policyTypes: [Ingress]
  ingress:
  # A client that the router accepts can talk to every actor.
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kagent
      podSelector:
        matchLabels:
          app.kubernetes.io/name: kagent-apply
    ports:
    - port: 8080
      protocol: TCP
    - port: 8443
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: 9090
      protocol: TCP
