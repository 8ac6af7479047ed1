# Sandboxes call their Dedicated sub-agents through this port. Each call needs the token of a running task.
apiVersion: v1
kind: Service
metadata:
  name: kagent-apply
  namespace: agent-team
spec:
  selector:
    app.kubernetes.io/name: kagent-apply
  ports:
  - name: tools
    port: 8085
    appProtocol: http
