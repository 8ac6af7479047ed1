apiVersion: render.kagent.dev/v1alpha1
kind: PreparedActorTemplate
metadata:
  name: incident-coordinator-python-runtime-038978972023
  namespace: agent-team
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  metadata:
    atespace: agent-team
    name: incident-coordinator-python-runtime-038978972023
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
          value: incident-coordinator-python-runtime
        - name: KAGENT_NAMESPACE
          value: agent-team
        - name: PORT
          value: "80"
        - name: KAGENT_A2A_GRPC_ADDRESS
          value: "[::]:80"
        - name: KAGENT_TOOLS_URL
          value: http://kagent-apply.agent-team.svc.cluster.local:8085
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
          value: '{"model":{"type":"openai","model":"scripted","base_url":"http://demo-model.agent-team.svc.cluster.local:8080/v1","api_format":"chatCompletions","key_variable":"KAGENT_CREDENTIAL_21CCB96E3650B0C1"},"description":"","instruction":"Coordinate the incident investigation.","http_tools":[{"params":{"url":"http://127.0.0.1:8082/mcp/reviewer","headers":{},"timeout":3600,"sse_read_timeout":3600,"terminate_on_close":true},"tools":["invoke"]}],"stream":true,"agent_plugins":{"skills":[{"name":"code-review","source":{"s3":{"endpoint":"https://s3.eu-central-1.amazonaws.com","bucket":"agent-content","key":"plugins/repository-practices.zip","versionId":"3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY","region":"eu-central-1"},"path":"skills/code-review"},"sha256":"5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c"}]},"name":"incident_coordinator","sub_agents":[{"model":{"type":"openai","model":"scripted","base_url":"http://demo-model.agent-team.svc.cluster.local:8080/v1","api_format":"chatCompletions","key_variable":"KAGENT_CREDENTIAL_21CCB96E3650B0C1"},"description":"Research the available evidence before conclusions are drawn.","instruction":"Investigate the available evidence.","stream":true,"name":"researcher"}]}'
        - name: KAGENT_AGENT_CARD_JSON
          value: '{"name":"incident_coordinator","description":"","supportedInterfaces":[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"version":"v1","capabilities":{"streaming":true},"defaultInputModes":["text","image/png","image/jpeg","image/gif","image/webp","application/pdf"],"defaultOutputModes":["text"],"skills":[]}'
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
