apiVersion: api.kagent.dev/v1alpha3
kind: RemoteMCPServer
metadata:
  namespace: agent-team
  name: cluster
spec:
  description: Reads and changes Kubernetes objects.
  url: http://kubernetes-mcp-server.tools.svc.cluster.local:8080/mcp
