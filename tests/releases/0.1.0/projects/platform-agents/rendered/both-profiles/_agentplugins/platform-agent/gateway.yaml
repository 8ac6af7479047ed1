apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: 43dd1228dcd0491c656ff6c7828097b9e9890432813f3bb0a925f767e4ba9d69 # pragma: allowlist secret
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
