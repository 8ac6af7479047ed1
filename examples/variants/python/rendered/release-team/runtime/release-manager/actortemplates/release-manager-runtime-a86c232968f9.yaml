apiVersion: ate.dev/v1alpha1
kind: ActorTemplate
metadata:
  name: release-manager-runtime-a86c232968f9
  namespace: release-team
  labels:
    app.kubernetes.io/managed-by: kagent
    kagent.dev/agent-template: release-manager
    kagent.dev/harness: runtime
    kagent.dev/revision: a86c232968f9
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
  sandboxClass: gvisor
  containers:
  - name: kagent
    image: registry.example.com/python-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    command:
    - /opt/kagent-runtime/bin/kagent-runtime
    env:
    - name: OPENAI_API_KEY
      valueFrom:
        secretKeyRef:
          name: model-credentials
          key: token
    - name: KAGENT_CREDENTIAL_74079E65FEE32ADD
      valueFrom:
        secretKeyRef:
          name: repository-tools
          key: authorization
    - name: KAGENT_NAME
      value: release-manager-runtime
    - name: KAGENT_NAMESPACE
      value: release-team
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
      value: https://kagent-apply.kagent:8085
    - name: KAGENT_CONFIG_JSON
      value: '{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":""},"description":"Decides whether a release may go out.","instruction":"You decide whether a release may go out. Have the changes summarized and the risks assessed,\nthen let the conclusion be reviewed before you answer.\n","http_tools":[{"params":{"url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"__KAGENT_ENV[KAGENT_CREDENTIAL_74079E65FEE32ADD]__"},"timeout":30,"terminate_on_close":true},"tools":["list_commits","read_file"],"name":"repository"},{"params":{"url":"http://127.0.0.1:8082/mcp/reviewer","headers":{},"timeout":3600,"sse_read_timeout":3600,"terminate_on_close":true},"tools":["invoke"]}],"stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"release_manager","sub_agents":[{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":""},"description":"Summarize what changed since the last release.","instruction":"Summarize changes for somebody who did not write them.","http_tools":[{"params":{"url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"__KAGENT_ENV[KAGENT_CREDENTIAL_74079E65FEE32ADD]__"},"timeout":30,"terminate_on_close":true},"tools":["list_commits","read_file"],"name":"repository"}],"stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"summarizer"},{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":""},"description":"Assess what a set of changes may break.","instruction":"Say what the changes may break, and how one would notice.","http_tools":[{"params":{"url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"__KAGENT_ENV[KAGENT_CREDENTIAL_74079E65FEE32ADD]__"},"timeout":30,"terminate_on_close":true},"tools":["list_commits","read_file"],"name":"repository"}],"stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"assessor"}]}'
    - name: KAGENT_AGENT_CARD_JSON
      value: '{"name":"release_manager","description":"Decides whether a release may go out.","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text"],"defaultOutputModes":["text"],"skills":[]}'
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
    location: s3://agent-snapshots/release-team
    onPause: Full
    onCommit: Data
