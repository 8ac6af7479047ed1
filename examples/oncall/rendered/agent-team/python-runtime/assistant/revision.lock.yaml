apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
  target: ateapi/v1
  harness:
    name: python-runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent: {}
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: default
    substrate.snapshotPolicy.location: default
  runtime: kagent-runtime
  agent:
    name: assistant
  agents:
    /:
      template: assistant
      description: Answers questions about the team's services.
      modelConfig.name: default-model
      systemPrompt: |
        You answer questions about the team's services.
        Say so when you do not know.
      tools:
        - agent: writer
          isolation: Dedicated
          description: Writes a status update.
        - cluster/events_list: allowed
          cluster/pods_list: allowed
          cluster/pods_log: allowed
        - cluster/pods_delete: needs approval
      skills:
        triage:
          git:
            url: https://github.com/example/agents.git
            commit: aefe56e928c40071f1de90b2491dffa1e6cb528f # pragma: allowlist secret
          path: skills/triage
    /writer:
      template: writer
      modelConfig.name: default-model
      systemPrompt: You turn findings into a status update of three sentences.
  models:
    default-model:
      provider: OpenAI
      model: gpt-6.1-terra
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  servers:
    cluster:
      description: Reads and changes Kubernetes objects.
      url: http://kubernetes-mcp-server.tools.svc.cluster.local:8080/mcp
      pinned:
        events_list: '{"name":"events_list","description":"List Kubernetes events (warnings, errors, state changes) for debugging and troubleshooting in the current cluster from all namespaces","annotations":{"title":"Events: List","readOnlyHint":true,"destructiveHint":false,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"namespace":{"type":"string","description":"Optional Namespace to retrieve the events from. If not provided, will list events from all namespaces"}}}}'
        pods_delete: '{"name":"pods_delete","description":"Delete a Kubernetes Pod in the current or provided namespace with the provided name","annotations":{"title":"Pods: Delete","destructiveHint":true,"idempotentHint":true,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"name":{"type":"string","description":"Name of the Pod to delete"},"namespace":{"type":"string","description":"Namespace to delete the Pod from"}},"required":["name"]}}'
        pods_list: '{"name":"pods_list","description":"List all the Kubernetes pods in the current cluster from all namespaces","annotations":{"title":"Pods: List","readOnlyHint":true,"destructiveHint":false,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"fieldSelector":{"type":"string","description":"Optional Kubernetes field selector to filter pods by field values (e.g. ''status.phase=Running'', ''spec.nodeName=node1''). Supported fields: metadata.name, metadata.namespace, spec.nodeName, spec.restartPolicy, spec.schedulerName, spec.serviceAccountName, status.phase (Pending/Running/Succeeded/Failed/Unknown), status.podIP, status.nominatedNodeName. Note: CrashLoopBackOff is a container state, not a pod phase, so it cannot be filtered directly. See https://kubernetes.io/docs/concepts/overview/working-with-objects/field-selectors/","pattern":"^[.\\-A-Za-z0-9]+([=!,]{1,2}[.\\-A-Za-z0-9]+)+$"},"labelSelector":{"type":"string","description":"Optional Kubernetes label selector (e.g. ''app=myapp,env=prod'' or ''app in (myapp,yourapp)''), use this option when you want to filter the pods by label","pattern":"^([/_.\\-A-Za-z0-9=, ()!])+$"}}}}'
        pods_log: '{"name":"pods_log","description":"Get the logs of a Kubernetes Pod in the current or provided namespace with the provided name","annotations":{"title":"Pods: Log","readOnlyHint":true,"destructiveHint":false,"openWorldHint":true},"inputSchema":{"type":"object","properties":{"container":{"type":"string","description":"Name of the Pod container to get the logs from (Optional)"},"name":{"type":"string","description":"Name of the Pod to get the logs from"},"namespace":{"type":"string","description":"Namespace to get the Pod logs from"},"previous":{"type":"boolean","description":"Return previous terminated container logs (Optional)"},"tail":{"type":"integer","description":"Number of lines to retrieve from the end of the logs (Optional, default: 100)","default":100,"minimum":0}},"required":["name"]}}'
  sandboxes:
    /:
      reaches:
        http://kagent-apply.kagent.svc.cluster.local:8085: {}
        http://kubernetes-mcp-server.tools.svc.cluster.local:8080: {}
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        http://kagent-apply.kagent.svc.cluster.local:8085: DedicatedSubAgents
        http://kubernetes-mcp-server.tools.svc.cluster.local:8080: RemoteMCPServer/cluster
        https://api.openai.com:443: ModelConfig/default-model
    /writer:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: assistant-python-runtime-c2160084c341@sha256:6eebc91c5206b403e7ab7adc36bca9b64db9f0261de8a00ca0187438202cdcf8
      skills.triage: sha256:b4ea64974b049b57a46e37db59af892517ce95a7ec4209dd5851185ccb668d82
    /writer:
      actorTemplate: assistant-python-runtime-writer-991f47fbdb87@sha256:db54ae525161ad2459d2a610065210a00f403693e96ffb83141dab7a00b9583e
  revision: sha256:ce95b7ae079308cc9df569c4a7d787c58539b4c2e07403def1c7644a66b21ebc
