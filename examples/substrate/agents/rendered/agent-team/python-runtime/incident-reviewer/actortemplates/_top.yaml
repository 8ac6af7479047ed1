apiVersion: render.kagent.dev/v1alpha1
kind: PreparedActorTemplate
metadata:
  name: incident-reviewer-python-runtime-8c964e3bcf66
  namespace: agent-team
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  metadata:
    atespace: agent-team
    name: incident-reviewer-python-runtime-8c964e3bcf66
  workerSelector:
    matchLabels:
      kagent.dev/worker-pool-name: shared-pool
      kagent.dev/worker-pool-namespace: agent-team
  containers:
    - name: kagent
      image: localhost:5001/kagent-runtime:trial@sha256:0000000000000000000000000000000000000000000000000000000000000000
      command:
        - /opt/kagent-runtime/bin/kagent-runtime
      env:
        - name: KAGENT_CREDENTIAL_21CCB96E3650B0C1
          value: kagent-credential-injected
        - name: KAGENT_NAME
          value: incident-reviewer-python-runtime
        - name: KAGENT_NAMESPACE
          value: agent-team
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
          value: '{"model":{"type":"openai","model":"scripted","base_url":"http://demo-model.agent-team.svc.cluster.local:8080/v1","api_format":"chatCompletions","key_variable":"KAGENT_CREDENTIAL_21CCB96E3650B0C1"},"description":"","instruction":"Review the investigation for unsupported conclusions.","stream":true,"name":"incident_reviewer"}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"incident_reviewer","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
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
