apiVersion: render.kagent.dev/v1alpha1
kind: PreparedActorTemplate
metadata:
  name: openai-runtime-138141fb6d26
  namespace: team
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  metadata:
    atespace: team
    name: openai-runtime-138141fb6d26
  workerSelector:
    matchLabels:
      kagent.dev/worker-pool-name: shared
      kagent.dev/worker-pool-namespace: team
  containers:
    - name: kagent
      image: registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
      command:
        - /runtime
      env:
        - name: OPENAI_API_KEY
          value: kagent-credential-injected
        - name: KAGENT_NAME
          value: openai-runtime
        - name: KAGENT_NAMESPACE
          value: team
        - name: PORT
          value: "80"
        - name: KAGENT_A2A_GRPC_ADDRESS
          value: "[::]:80"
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
          value: '{"model":{"type":"openai","model":"m","base_url":"https://llm.example.com/v1","max_tokens":100,"seed":7,"temperature":0.7,"top_p":1,"api_format":"responses"},"description":"","instruction":"Say which model you are.","stream":true,"name":"openai"}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"openai","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text"],"defaultOutputModes":["text"],"skills":[]}'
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
    storageLocation: s3://snapshots/golden
    preferredFidelity: SNAPSHOT_FIDELITY_VOLUMES
    goldenSnapshotConfig:
      mode: GOLDEN_SNAPSHOT_MODE_ENABLED
  resources:
    limits:
      cpuMillicores: "1000"
      memoryBytes: "1073741824"
