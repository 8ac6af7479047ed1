apiVersion: render.kagent.dev/v1alpha1
kind: PreparedActorTemplate
metadata:
  name: release-manager-runtime-227535d0537f
  namespace: release-team
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  metadata:
    atespace: release-team
    name: release-manager-runtime-227535d0537f
  workerSelector:
    matchLabels:
      kagent.dev/worker-pool-name: shared-pool
      kagent.dev/worker-pool-namespace: release-team
  containers:
    - name: kagent
      image: registry.example.com/claude-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      command:
        - /opt/kagent-runtime/bin/kagent-runtime
      env:
        - name: KAGENT_CREDENTIAL_C8AD6D207FE085CC
          value: kagent-credential-injected
        - name: KAGENT_CREDENTIAL_74079E65FEE32ADD
          value: kagent-credential-injected
        - name: KAGENT_NAME
          value: release-manager-runtime
        - name: KAGENT_NAMESPACE
          value: release-team
        - name: PORT
          value: "80"
        - name: KAGENT_A2A_GRPC_ADDRESS
          value: "[::]:80"
        - name: KAGENT_TOOLS_URL
          value: http://kagent-apply.kagent.svc.cluster.local:8085
        - name: SSL_CERT_FILE
          value: /run/kagent/egress/trust-bundle.pem
        - name: REQUESTS_CA_BUNDLE
          value: /run/kagent/egress/trust-bundle.pem
        - name: AWS_CA_BUNDLE
          value: /run/kagent/egress/trust-bundle.pem
        - name: NODE_EXTRA_CA_CERTS
          value: /run/kagent/egress/trust-bundle.pem
        - name: CURL_CA_BUNDLE
          value: /run/kagent/egress/trust-bundle.pem
        - name: GIT_SSL_CAINFO
          value: /run/kagent/egress/trust-bundle.pem
        - name: KAGENT_CONFIG_JSON
          value: '{"model":{"type":"anthropic","model":"claude-sonnet-5-5","key_variable":"KAGENT_CREDENTIAL_C8AD6D207FE085CC"},"description":"Decides whether a release may go out.","instruction":"You decide whether a release may go out. Have the changes summarized and the risks assessed,\nthen let the conclusion be reviewed before you answer.\n","http_tools":[{"params":{"url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"__KAGENT_ENV[KAGENT_CREDENTIAL_74079E65FEE32ADD]__"},"timeout":30,"terminate_on_close":true},"tools":["list_commits","read_file"],"name":"repository"},{"params":{"url":"http://127.0.0.1:8082/mcp/reviewer","headers":{},"timeout":3600,"sse_read_timeout":3600,"terminate_on_close":true},"tools":["invoke"]}],"stream":true,"name":"release_manager","sub_agents":[{"model":{"type":"anthropic","model":"claude-sonnet-5-5","key_variable":"KAGENT_CREDENTIAL_C8AD6D207FE085CC"},"http_tools":[{"params":{"url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"__KAGENT_ENV[KAGENT_CREDENTIAL_74079E65FEE32ADD]__"},"timeout":30,"terminate_on_close":true},"tools":["list_commits","read_file"],"name":"repository"}],"stream":true,"name":"summarizer","definition":"summarizer"},{"model":{"type":"anthropic","model":"claude-sonnet-5-5","key_variable":"KAGENT_CREDENTIAL_C8AD6D207FE085CC"},"http_tools":[{"params":{"url":"https://repository-tools.example.com/mcp","headers":{"Authorization":"__KAGENT_ENV[KAGENT_CREDENTIAL_74079E65FEE32ADD]__"},"timeout":30,"terminate_on_close":true},"tools":["list_commits","read_file"],"name":"repository"}],"stream":true,"name":"assessor","definition":"assessor"}],"engine":"claude"}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"release_manager","description":"Decides whether a release may go out.","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
        - name: KAGENT_AGENTS_JSON
          value: '{"summarizer":{"description":"Summarize what changed since the last release.","prompt":"Summarize changes for somebody who did not write them.","model":"claude-sonnet-5-5","tools":["mcp__repository__list_commits","mcp__repository__read_file"]},"assessor":{"description":"Assess what a set of changes may break.","prompt":"Say what the changes may break, and how one would notice.","model":"claude-sonnet-5-5","tools":["mcp__repository__list_commits","mcp__repository__read_file"]}}'
      wakeupProbe:
        httpGet:
          path: /readyz
          port: 8081
        timeoutSeconds: 90
      volumeMounts:
        - name: data
          mountPath: /data
        - name: egress-trust
          mountPath: /run/kagent/egress
        - name: actor-identity
          mountPath: /run/kagent/identity
  volumes:
    - name: data
      durableDir: {}
    - name: actor-identity
      systemInfo:
        dataSources:
          - actorMetadata:
              items:
                - field: ACTOR_METADATA_FIELD_NAME
                  path: name
    - name: egress-trust
      systemInfo:
        dataSources:
          - trustBundle:
              names:
                - egress-mitm.ate.dev
              path: trust-bundle.pem
  snapshotConfig:
    storageLocation: s3://agent-snapshots/release-team
    preferredFidelity: SNAPSHOT_FIDELITY_MEMORY
    goldenSnapshotConfig:
      mode: GOLDEN_SNAPSHOT_MODE_ENABLED
  resources:
    limits:
      cpuMillicores: "1000"
      memoryBytes: "1073741824"
