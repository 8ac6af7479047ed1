apiVersion: ate.dev/v1alpha1
kind: ActorTemplate
metadata:
  name: conclusion-reviewer-runtime-2f4d3f791b5b
  namespace: release-team
  labels:
    app.kubernetes.io/managed-by: kagent
    kagent.dev/agent-template: conclusion-reviewer
    kagent.dev/harness: runtime
    kagent.dev/revision: 2f4d3f791b5b
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
  sandboxClass: gvisor
  containers:
  - name: kagent
    image: registry.example.com/codex-runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    command:
    - /opt/kagent-runtime/bin/kagent-runtime
    env:
    - name: OPENAI_API_KEY
      valueFrom:
        secretKeyRef:
          name: model-credentials
          key: token
    - name: KAGENT_NAME
      value: conclusion-reviewer-runtime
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
      value: '{"version":3,"codex_executable":"codex","expected_codex_version":"0.171.0","strict_version":true,"model":"gpt-6.1-terra","provider":{"name":"openai","base_url":"https://api.openai.com/v1"},"developer_instruction":"Name every claim that the evidence does not support.","max_frame_bytes":16777216,"max_stderr_bytes":65536,"interrupt_grace_millis":2000}'
    - name: KAGENT_AGENT_CARD_JSON
      value: '{"name":"conclusion_reviewer","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text"],"defaultOutputModes":["text"],"skills":[]}'
    - name: KAGENT_FILES_JSON
      value: '{"config.toml":"model = \"gpt-6.1-terra\"\nmodel_provider = \"kagent-openai\"\nmodel_catalog_json = \"models.json\"\ndeveloper_instructions = \"Name every claim that the evidence does not support.\"\nmodel_reasoning_summary = \"none\"\napproval_policy = \"never\"\nsandbox_mode = \"read-only\"\nweb_search = \"disabled\"\ninclude_apps_instructions = false\ninclude_collaboration_mode_instructions = false\ninclude_environment_context = false\ninclude_permissions_instructions = false\nproject_doc_max_bytes = 0\ncheck_for_update_on_startup = false\ncli_auth_credentials_store = \"ephemeral\"\n\n[analytics]\nenabled = false\n\n[skills]\ninclude_instructions = false\n\n[skills.bundled]\nenabled = false\n\n[tools.experimental_request_user_input]\nenabled = false\n\n[tools.update_plan]\nenabled = false\n\n[features]\napps = false\nbrowser_use = false\ncomputer_use = false\ngoals = false\nhooks = false\nimage_generation = false\nin_app_browser = false\nmemories = false\nplugins = false\nshell_snapshot = false\nshell_tool = false\nskill_mcp_dependency_install = false\nskill_search = false\ntool_suggest = false\nunified_exec = false\nview_image = false\n\n[agents]\nenabled = false\n\n[model_providers.kagent-openai]\nname = \"kagent-openai\"\nbase_url = \"https://api.openai.com/v1\"\nwire_api = \"responses\"\nenv_key = \"OPENAI_API_KEY\"\n","models.json":"{\"models\":[{\"slug\":\"gpt-6.1-terra\",\"display_name\":\"gpt-6.1-terra\",\"supported_reasoning_levels\":[],\"shell_type\":\"disabled\",\"visibility\":\"hide\",\"supported_in_api\":true,\"priority\":0,\"base_instructions\":\"\",\"support_verbosity\":false,\"multi_agent_version\":\"v1\",\"truncation_policy\":{\"mode\":\"tokens\",\"limit\":10000},\"context_window\":272000,\"input_modalities\":[\"text\"],\"experimental_supported_tools\":[]}]}"}'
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
