apiVersion: ate.dev/v1alpha1
kind: ActorTemplate
metadata:
  name: incident-reviewer-python-runtime-d82eb5259f59
  namespace: agent-team
  labels:
    app.kubernetes.io/managed-by: kagent
    kagent.dev/agent-template: incident-reviewer
    kagent.dev/harness: python-runtime
    kagent.dev/revision: d82eb5259f59 # pragma: allowlist secret
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
  sandboxClass: gvisor
  containers:
    - name: kagent
      image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      command:
        - /opt/kagent-runtime/bin/kagent-runtime
      env:
        - name: OPENAI_API_KEY
          valueFrom:
            secretKeyRef:
              name: model-credentials
              key: token
        - name: KAGENT_NAME
          value: incident-reviewer-python-runtime
        - name: KAGENT_NAMESPACE
          value: agent-team
        - name: KAGENT_URL
          value: http://kagent-controller.kagent:8083
        - name: KAGENT_GRPC_URL
          value: kagent-controller.kagent:8084
        - name: PORT
          value: "80"
        - name: KAGENT_A2A_GRPC_ADDRESS
          value: "[::]:80"
        - name: KAGENT_PRE_RESPONSE_TRACE_FLUSH
          value: "true"
        - name: KAGENT_CONFIG_JSON
          value: '{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":""},"description":"","instruction":"Review the investigation for unsupported conclusions.","stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"incident_reviewer"}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"incident_reviewer","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
      readyz:
        httpGet:
          path: /readyz
          port: 8081
      volumeMounts:
        - name: data
          mountPath: /data
  volumes:
    - name: data
      durableDir: {}
  workerSelector:
    matchLabels:
      kagent.dev/worker-pool: shared-pool
  snapshotsConfig:
    location: s3://agent-snapshots/agent-team
    onPause: Full
    onCommit: Data
