apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: 6eb3e8c2c7428eca6c16d098f4ce737c0828af80af988015f69447619c6c00db # pragma: allowlist secret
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
