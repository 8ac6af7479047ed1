# The gateway Deployment that the operator creates for an agent without plugins (shortened).
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: kubeagents-system
  name: platform-agent-gateway
  labels:
    app: platform-agent-gateway
spec:
  replicas: 1
  selector:
    matchLabels:
      app: platform-agent-gateway
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app: platform-agent-gateway
      annotations:
        kubeagents.x-k8s.io/config-hash: abababababababababababababababababababababababababababababababab
        kubeagents.x-k8s.io/settings-config-hash: cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd
    spec:
      serviceAccountName: platform-agent
      containers:
      - name: platform-agent
        image: registry.example.com/kube-agents/platform-agent@sha256:0000000000000000000000000000000000000000000000000000000000000000
        env:
        - name: PLATFORM_AGENT_HOME
          value: /opt/data
        - name: HOME
          value: /opt/data/home
        - name: SESSION_KV_API_KEY
          valueFrom:
            secretKeyRef:
              name: platform-agent-secrets
              key: SESSION_KV_API_KEY
              optional: true
        - name: GKE_CLUSTER_NAME
          value: cluster-a
        - name: HERMES_MANAGED_DIR
          value: /etc/hermes
        - name: CREDENTIAL_PROXY_URL
          value: http://127.0.0.1:8765
        volumeMounts:
        - name: platform-agent-data-vol
          mountPath: /opt/data
        - name: platform-agent-config-vol
          mountPath: /opt/data/leader_elect.py
          subPath: leader_elect.py
        - name: platform-agent-managed-vol
          mountPath: /etc/hermes
          readOnly: true
        - name: platform-agent-config-vol
          mountPath: /opt/agent-config
          readOnly: true
      - name: envoy-credential-proxy
        image: registry.example.com/kube-agents/credential-proxy@sha256:0000000000000000000000000000000000000000000000000000000000000000
      volumes:
      - name: platform-agent-data-vol
        persistentVolumeClaim:
          claimName: platform-agent-data
      - name: platform-agent-config-vol
        configMap:
          name: platform-agent-config
      - name: platform-agent-managed-vol
        configMap:
          name: platform-agent-config
          items:
          - key: managed-config.yaml
            path: config.yaml
          - key: managed.env
            path: .env
