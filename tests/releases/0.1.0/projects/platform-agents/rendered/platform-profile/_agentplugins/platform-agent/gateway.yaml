apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: 30daf558410d6a8646b8cbe5cb9fa28cc730c193e6f7814e8668eff14c67afdf # pragma: allowlist secret
    spec:
      containers:
        - name: platform-agent
          volumeMounts:
            - name: plugin-gkestockoutinvestigator
              mountPath: /opt/agent-plugins/platform/gkestockoutinvestigator
      volumes:
        - name: plugin-gkestockoutinvestigator
          image:
            reference: registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111
            pullPolicy: IfNotPresent
