apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: c45a277df61b3dd1d41558ddad842fd185d443c42538190c1c5dea6b11663b16 # pragma: allowlist secret
    spec:
      containers:
        - name: platform-agent
          volumeMounts:
            - name: plugin-gkestockoutinvestigator
              mountPath: /opt/agent-plugins/platform/gkestockoutinvestigator
            - name: plugin-pubsubplatform
              mountPath: /opt/data/plugins/pubsubplatform
      volumes:
        - name: plugin-gkestockoutinvestigator
          image:
            reference: registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111
            pullPolicy: IfNotPresent
        - name: plugin-pubsubplatform
          image:
            reference: registry.example.com/plugins/pubsub-platform@sha256:2222222222222222222222222222222222222222222222222222222222222222
            pullPolicy: IfNotPresent
