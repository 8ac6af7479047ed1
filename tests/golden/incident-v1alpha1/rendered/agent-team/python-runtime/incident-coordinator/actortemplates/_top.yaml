apiVersion: ate.dev/v1alpha1
kind: ActorTemplate
metadata:
  name: incident-coordinator-python-runtime-b492bd2b5381
  namespace: agent-team
  labels:
    app.kubernetes.io/managed-by: kagent
    kagent.dev/agent-template: incident-coordinator
    kagent.dev/harness: python-runtime
    kagent.dev/revision: b492bd2b5381 # pragma: allowlist secret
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
          value: incident-coordinator-python-runtime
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
        - name: KAGENT_TOOLS_URL
          value: http://kagent-apply.kagent:8085
        - name: KAGENT_CONFIG_JSON
          value: '{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":""},"description":"","instruction":"Coordinate the incident investigation.","http_tools":[{"params":{"url":"http://127.0.0.1:8082/mcp/reviewer","headers":{},"timeout":3600,"sse_read_timeout":3600,"terminate_on_close":true},"tools":["invoke"]}],"stream":true,"agent_plugins":{"skills":[{"name":"code-review","source":{"s3":{"endpoint":"https://s3.eu-central-1.amazonaws.com","bucket":"agent-content","key":"plugins/repository-practices.zip","versionId":"3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY","region":"eu-central-1"},"path":"skills/code-review"},"sha256":"5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c"}]},"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"incident_coordinator","sub_agents":[{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":""},"description":"Research the available evidence before conclusions are drawn.","instruction":"Investigate the available evidence.","stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"researcher"}]}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"incident_coordinator","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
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
