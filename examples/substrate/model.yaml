# Runs scripts/demo_model.py, which the guide puts into a ConfigMap. It answers only requests that have its key.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: demo-model
  namespace: agent-team
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: demo-model
  template:
    metadata:
      labels:
        app.kubernetes.io/name: demo-model
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1 # The script has nothing to finish.
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: demo-model
        image: kagent-apply-local:trial
        command: [python, /etc/demo-model/demo_model.py, --port, "8080"]
        env:
        - name: DEMO_MODEL_KEY
          valueFrom:
            secretKeyRef: {name: demo-model, key: token}
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 5
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        resources:
          requests: {cpu: 50m, memory: 64Mi}
          limits: {memory: 256Mi}
        volumeMounts:
        - {mountPath: /etc/demo-model, name: script, readOnly: true}
      volumes:
      - name: script
        configMap:
          name: demo-model
---
apiVersion: v1
kind: Service
metadata:
  name: demo-model
  namespace: agent-team
spec:
  selector:
    app.kubernetes.io/name: demo-model
  ports:
  - name: http
    port: 8080
