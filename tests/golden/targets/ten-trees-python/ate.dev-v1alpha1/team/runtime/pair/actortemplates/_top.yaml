apiVersion: ate.dev/v1alpha1
kind: ActorTemplate
metadata:
  name: pair-runtime-92fbbf65a98f
  namespace: team
  labels:
    app.kubernetes.io/managed-by: kagent
    kagent.dev/agent-template: pair
    kagent.dev/harness: runtime
    kagent.dev/revision: 92fbbf65a98f # pragma: allowlist secret
spec:
  pauseImage: registry.example.com/pause@sha256:0000000000000000000000000000000000000000000000000000000000000000
  sandboxClass: gvisor
  containers:
    - name: kagent
      image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
      command:
        - /opt/kagent-runtime/bin/kagent-runtime
      env:
        - name: OPENAI_API_KEY
          valueFrom:
            secretKeyRef:
              name: llm
              key: token
        - name: LOG_LEVEL
          value: info
        - name: KAGENT_NAME
          value: pair-runtime
        - name: KAGENT_NAMESPACE
          value: team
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
          value: '{"model":{"type":"openai","model":"gpt-5-mini","base_url":""},"description":"","instruction":"You are pair.","stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"pair","sub_agents":[{"model":{"type":"openai","model":"gpt-5-mini","base_url":""},"description":"Goes first.","instruction":"You are helper.","stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"first"},{"model":{"type":"openai","model":"gpt-5-mini","base_url":""},"description":"Goes second.","instruction":"You are helper.","stream":true,"session_db_url":"sqlite+aiosqlite:////data/sessions.db","name":"second"}]}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"pair","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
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
      kagent.dev/worker-pool: shared
  snapshotsConfig:
    location: s3://snapshots/golden
    onPause: Full
    onCommit: Data
