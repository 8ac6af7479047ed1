apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: b52a86d460aa3adb1ad269db0818a60faf6954622ac327bb68273799d1d96f46 # pragma: allowlist secret
    spec:
      containers:
        - name: platform-agent
          env:
            - name: SLACK_API_TOKEN
              value: null
              valueFrom:
                $patch: replace
                secretKeyRef:
                  name: slack-secrets
                  key: api-token
          volumeMounts:
            - name: plugin-stockouthandler
              mountPath: /opt/data/plugins/stockouthandler
      volumes:
        - name: plugin-stockouthandler
          image:
            reference: registry.example.com/plugins/stockouthandler:v1.0.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
            pullPolicy: IfNotPresent
