apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: a50d69496fe68454e13a2a672f8fd9acbbcf1a7c3e56b2becbc2564562ee07ad
    spec:
      containers:
      - name: platform-agent
        env:
        - name: RUNBOOKS_TOKEN
          value: null
          valueFrom:
            $patch: replace
            secretKeyRef:
              name: runbooks
              key: token
        - name: STOCKOUT_LOOKBACK
          value: 6h
          valueFrom: null
        volumeMounts:
        - name: plugin-pubsubadapter
          mountPath: /opt/agent-plugins/platform/pubsubadapter
        - name: plugin-runbooks
          mountPath: /opt/data/plugins/runbooks
        - name: plugin-stockoutinvestigator
          mountPath: /opt/agent-plugins/platform/stockoutinvestigator
      volumes:
      - name: plugin-pubsubadapter
        image:
          reference: registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222
          pullPolicy: IfNotPresent
      - name: plugin-runbooks
        image:
          reference: registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111
          pullPolicy: IfNotPresent
      - name: plugin-stockoutinvestigator
        image:
          reference: registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333
          pullPolicy: IfNotPresent
