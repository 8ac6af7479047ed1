apiVersion: ate.dev/v1alpha1
kind: ActorTemplate
metadata:
  name: risk-assessor-runtime-4a3428fd90fd
  namespace: release-team
  labels:
    app.kubernetes.io/managed-by: kagent
    kagent.dev/agent-template: risk-assessor
    kagent.dev/harness: runtime
    kagent.dev/revision: 4a3428fd90fd
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
  sandboxClass: gvisor
  containers:
  - name: kagent
    image: registry.example.com/claude-runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    command:
    - /opt/kagent-runtime/bin/kagent-runtime
    env:
    - name: ANTHROPIC_API_KEY
      valueFrom:
        secretKeyRef:
          name: model-credentials
          key: token
    - name: ANTHROPIC_BASE_URL
      value: https://api.anthropic.com
    - name: KAGENT_CLAUDE_MCP_CREDENTIAL_74079E65FEE32ADD
      valueFrom:
        secretKeyRef:
          name: repository-tools
          key: authorization
    - name: KAGENT_NAME
      value: risk-assessor-runtime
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
    - name: KAGENT_CONFIG_JSON
      value: '{"version":4,"claude_executable":"claude","expected_claude_version":"2.1.332","strict_version":true,"model":"claude-sonnet-5-5","append_system_prompt":"Say what the changes may break, and how one would notice.","mcp_servers":{"repository":{"type":"http","url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"${KAGENT_CLAUDE_MCP_CREDENTIAL_74079E65FEE32ADD}"}}},"max_event_bytes":1048576,"max_stderr_bytes":65536,"interrupt_grace_millis":2000}'
    - name: KAGENT_AGENT_CARD_JSON
      value: '{"name":"risk_assessor","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text"],"defaultOutputModes":["text"],"skills":[]}'
    - name: KAGENT_FILES_JSON
      value: '{"agents.json":"{\"kagent.root\":{\"description\":\"risk-assessor\",\"prompt\":\"Say what the changes may break, and how one would notice.\",\"tools\":[\"mcp__repository__list_commits\",\"mcp__repository__read_file\"],\"model\":\"claude-sonnet-5-5\"}}","mcp.json":"{\"mcpServers\":{\"repository\":{\"type\":\"http\",\"url\":\"https://repository-tools.example.com/mcp\",\"headers\":{\"Authorization\":\"${KAGENT_CLAUDE_MCP_CREDENTIAL_74079E65FEE32ADD}\"}}}}","settings.json":"{\"agent\":\"kagent.root\",\"env\":{\"CLAUDE_AGENT_SDK_DISABLE_BUILTIN_AGENTS\":\"1\",\"CLAUDE_CODE_DISABLE_AUTO_MEMORY\":\"1\",\"CLAUDE_CODE_DISABLE_BACKGROUND_TASKS\":\"1\",\"CLAUDE_CODE_DISABLE_CLAUDE_MDS\":\"1\",\"CLAUDE_CODE_DISABLE_FILE_MENTIONS\":\"1\",\"CLAUDE_CODE_DISABLE_LEGACY_MODEL_REMAP\":\"1\",\"CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC\":\"1\",\"ENABLE_TOOL_SEARCH\":\"false\",\"ANTHROPIC_DEFAULT_FABLE_MODEL\":\"claude-sonnet-5-5\",\"ANTHROPIC_DEFAULT_HAIKU_MODEL\":\"claude-sonnet-5-5\",\"ANTHROPIC_DEFAULT_OPUS_MODEL\":\"claude-sonnet-5-5\",\"ANTHROPIC_DEFAULT_SONNET_MODEL\":\"claude-sonnet-5-5\"},\"permissions\":{\"defaultMode\":\"dontAsk\",\"allow\":[\"mcp__repository__list_commits\",\"mcp__repository__read_file\"]},\"availableModels\":[\"claude-sonnet-5-5\"],\"disableAllHooks\":true,\"disableBundledSkills\":true,\"disableSkillShellExecution\":true,\"skillOverrides\":{\"doctor\":\"off\",\"plugin-authoring\":\"off\"}}"}'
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
