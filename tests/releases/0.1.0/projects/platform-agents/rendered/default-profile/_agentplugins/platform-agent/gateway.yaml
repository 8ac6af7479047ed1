apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: ad36ee6dd0faf96e1e9e340a444b32ae418aead5e4dab6011e6856c15c6e356b # pragma: allowlist secret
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
