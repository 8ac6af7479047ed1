apiVersion: api.kagent.dev/v1alpha3
kind: RemoteMCPServer
metadata:
  namespace: shop
  name: orders
spec:
  description: d
  url: https://orders.example.com/mcp
