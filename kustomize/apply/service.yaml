apiVersion: v1
kind: Service
metadata:
  name: kagent-apply
spec:
  selector:
    app.kubernetes.io/name: kagent-apply
  ports:
  - name: grpc
    port: 8084
    targetPort: grpc
    appProtocol: grpcs
  - name: http
    port: 8083
    targetPort: http
    appProtocol: https
  - name: tools
    port: 8085
    targetPort: tools
    appProtocol: http
  - name: metrics
    port: 8086
    targetPort: metrics
    appProtocol: http
