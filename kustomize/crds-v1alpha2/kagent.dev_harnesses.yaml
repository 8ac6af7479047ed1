apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    kustomize.toolkit.fluxcd.io/ssa: IfNotPresent
  name: harnesses.kagent.dev
spec:
  group: kagent.dev
  names:
    categories:
    - kagent
    kind: Harness
    listKind: HarnessList
    plural: harnesses
    singular: harness
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: Ready
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha2
    schema:
      openAPIV3Schema:
        description: A runtime for agents, with its image and infrastructure settings.
        type: object
        properties:
          apiVersion:
            description: The API version of the object.
            type: string
          kind:
            description: The kind of the object.
            type: string
          metadata:
            type: object
          spec:
            description: A runtime for agents. Omitted settings default to those in `kagent-render.yaml`.
            type: object
            properties:
              allowedAgentTemplates:
                description: AgentTemplates that may run on this Harness. If omitted, none may.
                type: object
                properties:
                  selector:
                    description: Label selector for AgentTemplates in the same namespace. `{}` selects all of them.
                    type: object
                    properties:
                      matchExpressions:
                        description: Expressions that must all match.
                        type: array
                        items:
                          description: A label selector expression, validated as in `metav1.LabelSelectorAsSelector`.
                          type: object
                          properties:
                            key:
                              description: The label's key.
                              type: string
                              maxLength: 317
                              pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                            operator:
                              description: How the label relates to `values`.
                              type: string
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                            values:
                              description: Values for `In` and `NotIn`. Must be empty for the other operators.
                              type: array
                              items:
                                type: string
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          x-kubernetes-validations:
                          - fieldPath: .values
                            message: "`values` must not be empty for the operators `In` and `NotIn`"
                            rule: "!(self.operator in ['In', 'NotIn']) || (has(self.values) && size(self.values) > 0)"
                          - fieldPath: .values
                            message: "`values` must be empty for the operators `Exists` and `DoesNotExist`"
                            rule: "!(self.operator in ['Exists', 'DoesNotExist']) || !has(self.values) || size(self.values) == 0"
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        description: Labels that must all match.
                        type: object
                        additionalProperties:
                          type: string
                          maxLength: 63
                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                    x-kubernetes-map-type: atomic
                required:
                - selector
              claude:
                description: Runs agents in Claude Code.
                type: object
              codex:
                description: Runs agents in Codex.
                type: object
              env:
                description: Environment variables of the runtime's container.
                type: array
                items:
                  description: An environment variable with a literal value or a Secret reference.
                  type: object
                  properties:
                    credentialRef:
                      description: Secret key that contains the value. Cannot be combined with `value`.
                      type: object
                      properties:
                        key:
                          description: Key to select.
                          type: string
                        name:
                          description: The Secret's name.
                          type: string
                          default: ""
                        optional:
                          description: Whether the key may be missing. Defaults to false.
                          type: boolean
                        url:
                          description: The only server that receives the Secret. For a model's key, it defaults to the provider's own.
                          type: string
                          maxLength: 270
                          pattern: ^https?://([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)*[a-z]([-a-z0-9]{0,61}[a-z0-9])?(:[1-9][0-9]{0,4})?$
                        header:
                          description: Request header that carries the Secret to `url`.
                          type: string
                          maxLength: 256
                          pattern: ^[-A-Za-z0-9!#$%&'*+.^_|~]+$
                        prefix:
                          description: Text to put before the Secret in the header, such as `Bearer `.
                          type: string
                          maxLength: 256
                          pattern: ^[^\x00-\x08\x0a-\x1f\x7f]*$
                      required:
                      - key
                      x-kubernetes-map-type: atomic
                      x-kubernetes-validations:
                      - message: "`header` needs `url`, and `prefix` needs `header`"
                        rule: "has(self.header) ? has(self.url) : !has(self.prefix)"
                    name:
                      description: The variable's name.
                      type: string
                      minLength: 1
                    value:
                      description: Literal value. Cannot be combined with `credentialRef`.
                      type: string
                  required:
                  - name
                  x-kubernetes-validations:
                  - message: exactly one of `value` or `credentialRef` must be specified
                    rule: "(has(self.value) ? 1 : 0) + (has(self.credentialRef) ? 1 : 0) == 1"
                  - fieldPath: .credentialRef.name
                    message: the name of the credential reference must not be empty
                    rule: "!has(self.credentialRef) || self.credentialRef.name.size() > 0"
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                maxItems: 100
              python:
                description: Runs agents in the Python runtime.
                type: object
              resources:
                description: CPU and memory limits of each sandbox. Defaults to `substrate.resources` in `kagent-render.yaml`.
                type: object
                properties:
                  cpu:
                    description: CPU limit, such as `500m` or `2`. A fraction needs quotes, as in `"1.5"`.
                    anyOf:
                    - type: integer
                    - type: string
                    minimum: 1
                    maximum: 999
                    maxLength: 7
                    pattern: ^([0-9]{1,6}m|[0-9]{1,3}(\.[0-9]{1,3})?)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: the CPU limit must not be zero
                      rule: type(self) == int || self.matches('[1-9]')
                  memory:
                    description: Memory limit, such as `512Mi` or `2Gi`.
                    type: string
                    maxLength: 12
                    pattern: ^([0-9]{1,6}(?:\.[0-9]{1,3})?)([MGT]i?)$
                    x-kubernetes-validations:
                    - message: the memory limit must not be zero
                      rule: self.matches('[1-9]')
              substrate:
                description: Worker pool and snapshot settings. Defaults to `substrate` in `kagent-render.yaml`.
                type: object
                properties:
                  snapshotPolicy:
                    description: Storage settings for actor snapshots.
                    type: object
                    properties:
                      location:
                        description: Storage URL for snapshots, such as `s3://bucket/path`.
                        type: string
                        maxLength: 2048
                        pattern: ^[^[:space:]]+$
                        x-kubernetes-validations:
                        - message: the URL must not contain a username or password
                          rule: '!self.matches(r''^\s*([A-Za-z][A-Za-z0-9+.-]*:[/\\])?[/\\]*([^/\\?#]*@|([^:\[/\\?#][^:/\\?#]*)?:[0-9]*[^0-9/\\?#][\s\S]*@)'')'
                    required:
                    - location
                  workerPoolRef:
                    description: The WorkerPool that runs the agents.
                    type: object
                    properties:
                      name:
                        description: The WorkerPool's name.
                        type: string
                        default: ""
                    x-kubernetes-map-type: atomic
                required:
                - workerPoolRef
                x-kubernetes-validations:
                - fieldPath: .workerPoolRef.name
                  message: the name of the worker pool must not be empty
                  rule: self.workerPoolRef.name.size() > 0
              workload:
                description: Container settings of the runtime.
                type: object
                properties:
                  args:
                    description: Arguments to append to the command.
                    type: array
                    items:
                      type: string
                    maxItems: 64
                  command:
                    description: Program that starts the runtime, and its first arguments. Defaults to kagent-runtime's command.
                    type: array
                    items:
                      type: string
                    maxItems: 32
                  image:
                    description: Runtime image, pinned by digest. Defaults to the entry in `images` in `kagent-render.yaml`.
                    type: string
                    pattern: ^[^[:space:]@]+@sha256:[a-f0-9]{64}$
            x-kubernetes-validations:
            - message: exactly one of `python`, `claude` or `codex` must be specified
              rule: "(has(self.python) ? 1 : 0) + (has(self.claude) ? 1 : 0) + (has(self.codex) ? 1 : 0) == 1"
          status:
            description: Observed state of a Harness.
            type: object
            properties:
              capabilities:
                description: Features that the runtime supports.
                type: object
                properties:
                  approvals:
                    description: Whether a run can ask for approval.
                    type: boolean
                  checkpoint:
                    description: Whether a run can be saved and forked.
                    type: boolean
                  dedicatedAgentTools:
                    description: Whether Dedicated sub-agents are supported.
                    type: boolean
                  inputModalities:
                    description: Supported input media types.
                    type: array
                    items:
                      type: string
                    x-kubernetes-list-type: set
                    maxItems: 16
                  inputRequired:
                    description: Whether a run can ask for input.
                    type: boolean
                  interruption:
                    description: Whether a run can be interrupted.
                    type: boolean
                  maxNativeAgentDepth:
                    description: Maximum nesting depth of Shared sub-agents.
                    type: integer
                    format: int32
                    minimum: 0
                  mcpInjection:
                    description: Whether agents can use MCP servers.
                    type: boolean
                  nativeAgentTools:
                    description: Whether Shared sub-agents are supported.
                    type: boolean
                  outputModalities:
                    description: Supported output media types.
                    type: array
                    items:
                      type: string
                    x-kubernetes-list-type: set
                    maxItems: 16
                  resume:
                    description: Whether a suspended agent can be resumed.
                    type: boolean
                  streaming:
                    description: Whether responses can be streamed.
                    type: boolean
                  version:
                    description: Version of the capability record.
                    type: string
                    minLength: 1
                required:
                - approvals
                - checkpoint
                - dedicatedAgentTools
                - inputRequired
                - interruption
                - maxNativeAgentDepth
                - mcpInjection
                - nativeAgentTools
                - resume
                - streaming
                - version
              conditions:
                description: Health of the runtime and its dependencies.
                type: array
                items:
                  description: A standard Kubernetes status condition.
                  type: object
                  properties:
                    lastTransitionTime:
                      description: Time at which the status last changed.
                      type: string
                      format: date-time
                    message:
                      description: Human-readable details about the last transition.
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      description: The `metadata.generation` that the condition is based on.
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      description: Machine-readable reason for the last transition.
                      type: string
                      minLength: 1
                      maxLength: 1024
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                    status:
                      description: Status of the condition.
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      description: Type of the condition.
                      type: string
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
                maxItems: 8
              observedGeneration:
                description: Most recent generation observed by the controller.
                type: integer
                format: int64
        required:
        - spec
    served: true
    storage: true
    subresources:
      status: {}
