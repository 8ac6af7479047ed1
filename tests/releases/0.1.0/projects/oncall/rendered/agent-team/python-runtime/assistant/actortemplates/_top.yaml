apiVersion: render.kagent.dev/v1alpha1
kind: PreparedActorTemplate
metadata:
  name: assistant-python-runtime-c2160084c341
  namespace: agent-team
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  metadata:
    atespace: agent-team
    name: assistant-python-runtime-c2160084c341
  workerSelector:
    matchLabels:
      kagent.dev/worker-pool-name: default
      kagent.dev/worker-pool-namespace: agent-team
  containers:
    - name: kagent
      image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      command:
        - /opt/kagent-runtime/bin/kagent-runtime
      env:
        - name: KAGENT_CREDENTIAL_ECBCF5121582997C
          value: kagent-credential-injected
        - name: KAGENT_NAME
          value: assistant-python-runtime
        - name: KAGENT_NAMESPACE
          value: agent-team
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
          value: '{"model":{"type":"openai","model":"gpt-6.1-terra","base_url":"","key_variable":"KAGENT_CREDENTIAL_ECBCF5121582997C"},"description":"Answers questions about the team''s services.","instruction":"You answer questions about the team''s services.\nSay so when you do not know.\n","http_tools":[{"params":{"url":"http://127.0.0.1:8082/mcp/writer","headers":{},"timeout":3600,"sse_read_timeout":3600,"terminate_on_close":true},"tools":["invoke"]},{"params":{"url":"http://kubernetes-mcp-server.tools.svc.cluster.local:8080/mcp","headers":{},"timeout":30,"terminate_on_close":true},"tools":["events_list","pods_list","pods_log"],"pin":"sha256:30f33fa5799529a7957382de4b17e14274e8b1b41455f649974c224bdca7d305","pin_is_complete":false,"name":"cluster"},{"params":{"url":"http://kubernetes-mcp-server.tools.svc.cluster.local:8080/mcp","headers":{},"timeout":30,"terminate_on_close":true},"tools":["pods_delete"],"pin":"sha256:392b30e28c85785153710896ff774eeb1cd813506867fc3f6e3b7c7efa38bba7","pin_is_complete":false,"name":"cluster","require_approval":true}],"stream":true,"agent_plugins":{"skills":[{"name":"triage","source":{"git":{"url":"https://github.com/example/agents.git","commit":"aefe56e928c40071f1de90b2491dffa1e6cb528f"},"path":"skills/triage"},"sha256":"b4ea64974b049b57a46e37db59af892517ce95a7ec4209dd5851185ccb668d82"}]},"name":"assistant"}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"assistant","description":"Answers questions about the team''s services.","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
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
    preferredFidelity: SNAPSHOT_FIDELITY_MEMORY
    goldenSnapshotConfig:
      mode: GOLDEN_SNAPSHOT_MODE_ENABLED
  resources:
    limits:
      cpuMillicores: "1000"
      memoryBytes: "1073741824"
