apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-python-runtime
spec:
  agents:
    - path: ""
      name: assistant
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
      servers:
        - kind: RemoteMCPServer
          name: cluster
          url: http://kubernetes-mcp-server.tools.svc.cluster.local:8080/mcp
          tools:
            cluster/events_list: allowed
            cluster/pods_delete: needs approval
            cluster/pods_list: allowed
            cluster/pods_log: allowed
    - path: writer
      name: writer
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
  bindings:
    - path: writer
      isolation: Dedicated
      boundary: writer
      description: Writes a status update.
  artifacts:
    - source:
        git:
          url: https://github.com/example/agents.git
          commit: aefe56e928c40071f1de90b2491dffa1e6cb528f # pragma: allowlist secret
        path: skills/triage
      treeDigest: sha256:b4ea64974b049b57a46e37db59af892517ce95a7ec4209dd5851185ccb668d82
      skills:
        - name: triage
          path: ""
          digest: sha256:b4ea64974b049b57a46e37db59af892517ce95a7ec4209dd5851185ccb668d82
          file: skills/triage.yaml
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: model-credentials
      key: token
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
    - boundary: writer
      env: OPENAI_API_KEY
      name: model-credentials
      key: token
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
  egress:
    - boundary: ""
      origins:
        - http://kagent-apply.kagent.svc.cluster.local:8085
        - http://kubernetes-mcp-server.tools.svc.cluster.local:8080
        - https://api.openai.com:443
      rules:
        - http:
            hostnames:
              - kagent-apply.kagent.svc.cluster.local
            ports:
              numbers:
                - 8085
        - http:
            hostnames:
              - kubernetes-mcp-server.tools.svc.cluster.local
            ports:
              numbers:
                - 8080
        - https:
            hostnames:
              - api.openai.com
            ports:
              numbers:
                - 443
            effects:
              replaceHeaders:
                - header: authorization
                  prefix: "Bearer "
                  credentialUri: ate-secret://k8s.io/default/agent-team/model-credentials/token
    - boundary: writer
      origins:
        - https://api.openai.com:443
      rules:
        - https:
            hostnames:
              - api.openai.com
            ports:
              numbers:
                - 443
            effects:
              replaceHeaders:
                - header: authorization
                  prefix: "Bearer "
                  credentialUri: ate-secret://k8s.io/default/agent-team/model-credentials/token
  prompts:
    - path: ""
      template: false
      digest: sha256:6352934e4e81867010507eb5fd2ef2550d68bcd0ee9c187c3596f071da15588c
      text: |
        You answer questions about the team's services.
        Say so when you do not know.
    - path: writer
      template: false
      digest: sha256:d9e595a9153103be8ef95c717193594b0622b26c1b6d31d5334f7770615b93cc
      text: You turn findings into a status update of three sentences.
  pins:
    - server: cluster
      digest: sha256:30f33fa5799529a7957382de4b17e14274e8b1b41455f649974c224bdca7d305
      tools:
        - '{"name":"events_list","description":"List Kubernetes events (warnings, errors, state changes) for debugging and troubleshooting in the current cluster from all namespaces","annotations":{"title":"Events: List","readOnlyHint":true,"destructiveHint":false,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"namespace":{"type":"string","description":"Optional Namespace to retrieve the events from. If not provided, will list events from all namespaces"}}}}'
        - '{"name":"pods_list","description":"List all the Kubernetes pods in the current cluster from all namespaces","annotations":{"title":"Pods: List","readOnlyHint":true,"destructiveHint":false,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"fieldSelector":{"type":"string","description":"Optional Kubernetes field selector to filter pods by field values (e.g. ''status.phase=Running'', ''spec.nodeName=node1''). Supported fields: metadata.name, metadata.namespace, spec.nodeName, spec.restartPolicy, spec.schedulerName, spec.serviceAccountName, status.phase (Pending/Running/Succeeded/Failed/Unknown), status.podIP, status.nominatedNodeName. Note: CrashLoopBackOff is a container state, not a pod phase, so it cannot be filtered directly. See https://kubernetes.io/docs/concepts/overview/working-with-objects/field-selectors/","pattern":"^[.\\-A-Za-z0-9]+([=!,]{1,2}[.\\-A-Za-z0-9]+)+$"},"labelSelector":{"type":"string","description":"Optional Kubernetes label selector (e.g. ''app=myapp,env=prod'' or ''app in (myapp,yourapp)''), use this option when you want to filter the pods by label","pattern":"^([/_.\\-A-Za-z0-9=, ()!])+$"}}}}'
        - '{"name":"pods_log","description":"Get the logs of a Kubernetes Pod in the current or provided namespace with the provided name","annotations":{"title":"Pods: Log","readOnlyHint":true,"destructiveHint":false,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"container":{"type":"string","description":"Name of the Pod container to get the logs from (Optional)"},"name":{"type":"string","description":"Name of the Pod to get the logs from"},"namespace":{"type":"string","description":"Namespace to get the Pod logs from"},"previous":{"type":"boolean","description":"Return previous terminated container logs (Optional)"},"tail":{"type":"integer","description":"Number of lines to retrieve from the end of the logs (Optional, default: 100)","default":100,"minimum":0}},"required":["name"]}}'
    - server: cluster
      digest: sha256:392b30e28c85785153710896ff774eeb1cd813506867fc3f6e3b7c7efa38bba7
      tools:
        - '{"name":"pods_delete","description":"Delete a Kubernetes Pod in the current or provided namespace with the provided name","annotations":{"title":"Pods: Delete","destructiveHint":true,"idempotentHint":true,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"name":{"type":"string","description":"Name of the Pod to delete"},"namespace":{"type":"string","description":"Namespace to delete the Pod from"}},"required":["name"]}}'
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.workerPoolNamespace: ""
    spec.tools.url: http://kagent-apply.kagent.svc.cluster.local:8085
  harness:
    apiVersion: api.kagent.dev/v1alpha3
    name: python-runtime
    variant: kagent
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:907e79916bb9f62214a86e8fc58358ff0405c5bb31de8d62eae8bf38b21eab14
  agent:
    apiVersion: api.kagent.dev/v1alpha3
    name: assistant
    specDigest: sha256:328230ccdb18602de7f7ce2f509474e388d563e3e24c80ca0cc14882c80731e2
  templates:
    - path: ""
      name: assistant
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:438e9b29bcf0ff4315e95e50c09fe6d3b5103b8cd3452b13478145842cdf705d
      description: Answers questions about the team's services.
    - path: writer
      name: writer
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:f377c48c49e131217e52435a21b028e19b8b8737f5290ad59247eefbf9142cbd
  inputs:
    - apiVersion: api.kagent.dev/v1alpha3
      kind: ModelConfig
      name: default-model
      digest: sha256:0ced1647b2c37a430fc614b04a844fc074569ad8827f7221359bd79c890e4eb6
      usedBy:
        - ""
        - writer
    - apiVersion: api.kagent.dev/v1alpha3
      kind: RemoteMCPServer
      name: cluster
      digest: sha256:2ea9d53e89cc1b208c736fd1c3acc21203d597e05f22258876a7a078c39fa0d7
  capabilities:
    record: kagent-runtime
    version: "1"
    digest: sha256:bdee5bd31cfd15da78c1e0baf6d0bf5adac8d5f6cdd19f9bbeaf3b7e43d5f67e
  boundaries:
    - path: ""
      adapter:
        name: python
        format: "1"
      requirements:
        - approvals
        - dedicatedAgentTools
        - inputModalities=text
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
        - skills
      actorTemplate: assistant-python-runtime-df0c156dd15d
      specDigest: sha256:fee6a69e3e8a0970ced9ef93cceeab85f2f683a8d641f6e25c0f2711d7e3e29f
      manifest: actortemplates/_top.yaml
    - path: writer
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: assistant-python-runtime-writer-418d749cdfea
      specDigest: sha256:a4b2cbd7d0d4f67096f3f1cc038b4dd2268416e8f7c11bc32884b0cffceb725f
      manifest: actortemplates/writer.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:77cbfefc36f5e8cbe19bd919fceca6eae8216eb0d9e12d1bf274e22ad691024e
