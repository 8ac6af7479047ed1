apiVersion: apps/v1
kind: Deployment
metadata:
  name: concierge-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: 5dc2960a14de6d1331e03897312100e3d527c2e1abe0476a48db0fb329d0f5c1 # pragma: allowlist secret
    spec:
      containers:
        - name: platform-agent
          env:
            - name: PROBE_INTERVAL
              value: 30s
              valueFrom: null
            - name: NODE_NAME
              value: null
              valueFrom:
                $patch: replace
                fieldRef:
                  fieldPath: spec.nodeName
          volumeMounts:
            - name: plugin-chatter
              mountPath: /srv/agent/plugins/chatter
            - name: plugin-clusterprobe
              mountPath: /opt/agent-plugins/cluster-prod-us-east1/clusterprobe
            - name: plugin-stockout
              mountPath: /opt/agent-plugins/platform/stockout
      volumes:
        - name: plugin-chatter
          image:
            reference: registry.example.com/plugins/chatter@sha256:2222222222222222222222222222222222222222222222222222222222222222
            pullPolicy: IfNotPresent
        - name: plugin-clusterprobe
          image:
            reference: registry.example.com/plugins/clusterprobe@sha256:1111111111111111111111111111111111111111111111111111111111111111
            pullPolicy: Never
        - name: plugin-stockout
          image:
            reference: registry.example.com/plugins/stockout@sha256:0000000000000000000000000000000000000000000000000000000000000000
            pullPolicy: IfNotPresent
