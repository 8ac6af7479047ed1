apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    kustomize.toolkit.fluxcd.io/ssa: IfNotPresent
  name: agenttemplates.kagent.dev
spec:
  group: kagent.dev
  names:
    categories:
    - kagent
    kind: AgentTemplate
    listKind: AgentTemplateList
    plural: agenttemplates
    singular: agenttemplate
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha2
    schema:
      openAPIV3Schema:
        description: An agent's model, prompt and tools.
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
            description: An agent's model, prompt and tools, and the Harnesses that it runs on.
            type: object
            properties:
              description:
                description: Description shown on the agent card.
                type: string
              harnesses:
                description: Harnesses to run the agent on.
                type: object
                properties:
                  include:
                    description: Harnesses to run the agent on. Each one must also admit this template.
                    type: array
                    items:
                      description: A Harness in the same namespace.
                      type: object
                      properties:
                        name:
                          description: The Harness's name.
                          type: string
                          minLength: 1
                          pattern: ^[^*?[]*$
                      required:
                      - name
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
              modelConfig:
                description: ModelConfig that the agent uses.
                type: object
                properties:
                  name:
                    description: The object's name.
                    type: string
                    minLength: 1
                required:
                - name
              plugins:
                description: Skills from Agent Plugins packages.
                type: array
                items:
                  description: Skills selected from an Agent Plugins package.
                  type: object
                  properties:
                    skills:
                      description: Names of the skills to enable.
                      type: array
                      items:
                        type: string
                        minLength: 1
                      x-kubernetes-list-type: set
                      maxItems: 50
                    source:
                      description: Artifact that contains the package.
                      type: object
                      properties:
                        bucket:
                          description: An archive in object storage.
                          type: object
                          properties:
                            s3:
                              description: Location of the archive in S3.
                              type: object
                              properties:
                                bucket:
                                  description: The bucket's name.
                                  type: string
                                  minLength: 1
                                  pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,254}$
                                endpoint:
                                  description: URL of the S3 service. Defaults to the project's `artifacts.s3.endpoint`, then to AWS.
                                  type: string
                                  maxLength: 2048
                                  pattern: ^https?://[^[:space:]]+$
                                  x-kubernetes-validations:
                                  - message: the URL must not contain a username or password
                                    rule: '!self.matches(r''^\s*([A-Za-z][A-Za-z0-9+.-]*:[/\\])?[/\\]*([^/\\?#]*@|([^:\[/\\?#][^:/\\?#]*)?:[0-9]*[^0-9/\\?#][\s\S]*@)'')'
                                key:
                                  description: The object's key.
                                  type: string
                                  minLength: 1
                                region:
                                  description: The region, such as `eu-central-1`.
                                  type: string
                                  pattern: ^[a-z0-9-]{0,63}$
                                versionId:
                                  description: The version of the object.
                                  type: string
                                  minLength: 1
                                  x-kubernetes-validations:
                                  - message: the S3 source must be pinned to an object version
                                    rule: self != 'null'
                              required:
                              - bucket
                              - key
                              - versionId
                          required:
                          - s3
                        git:
                          description: A Git repository at a specific commit.
                          type: object
                          properties:
                            commit:
                              description: Full commit hash of 40 or 64 hex digits. Branches and tags are not allowed.
                              type: string
                              pattern: ^([0-9a-fA-F]{40}|[0-9a-fA-F]{64})$
                            url:
                              description: HTTP or HTTPS URL of the repository.
                              type: string
                              maxLength: 2048
                              pattern: ^https?://[^[:space:]]+$
                              x-kubernetes-validations:
                              - message: the URL must not contain a username or password
                                rule: '!self.matches(r''^\s*([A-Za-z][A-Za-z0-9+.-]*:[/\\])?[/\\]*([^/\\?#]*@|([^:\[/\\?#][^:/\\?#]*)?:[0-9]*[^0-9/\\?#][\s\S]*@)'')'
                          required:
                          - commit
                          - url
                        oci:
                          description: "OCI reference pinned by digest: `REFERENCE@sha256:…`."
                          type: string
                          pattern: ^[^[:space:]@]+@sha256:[0-9a-f]{64}$
                        path:
                          description: Directory within the artifact. Must be relative and must not contain `..`.
                          type: string
                          maxLength: 1024
                          x-kubernetes-validations:
                          - message: "`path` must be relative and must not contain `..` segments"
                            rule: "!self.startsWith('/') && !self.split('/').exists(p, p == '..')"
                      x-kubernetes-validations:
                      - message: exactly one of `oci`, `git` or `bucket` must be specified, unless there is only a `path`
                        rule: "(has(self.oci) ? 1 : 0) + (has(self.git) ? 1 : 0) + (has(self.bucket) ? 1 : 0) in (has(self.path) ? [0, 1] : [1])"
                  required:
                  - skills
                  - source
                maxItems: 20
              promptTemplate:
                description: If set, the system prompt is rendered as a Go template.
                type: object
                properties:
                  dataSources:
                    description: ConfigMaps available to `include "name/key"`.
                    type: array
                    items:
                      description: A ConfigMap whose keys a prompt template can include.
                      type: object
                      properties:
                        alias:
                          description: Name to use in `include`. Defaults to the ConfigMap name.
                          type: string
                          minLength: 1
                        name:
                          description: The ConfigMap's name.
                          type: string
                          minLength: 1
                      required:
                      - name
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    maxItems: 20
              skills:
                description: Standalone Agent Skills.
                type: array
                items:
                  description: One standalone Agent Skill.
                  type: object
                  properties:
                    name:
                      description: The skill's name.
                      type: string
                      minLength: 1
                    source:
                      description: Artifact that contains the skill.
                      type: object
                      properties:
                        bucket:
                          description: An archive in object storage.
                          type: object
                          properties:
                            s3:
                              description: Location of the archive in S3.
                              type: object
                              properties:
                                bucket:
                                  description: The bucket's name.
                                  type: string
                                  minLength: 1
                                  pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,254}$
                                endpoint:
                                  description: URL of the S3 service. Defaults to the project's `artifacts.s3.endpoint`, then to AWS.
                                  type: string
                                  maxLength: 2048
                                  pattern: ^https?://[^[:space:]]+$
                                  x-kubernetes-validations:
                                  - message: the URL must not contain a username or password
                                    rule: '!self.matches(r''^\s*([A-Za-z][A-Za-z0-9+.-]*:[/\\])?[/\\]*([^/\\?#]*@|([^:\[/\\?#][^:/\\?#]*)?:[0-9]*[^0-9/\\?#][\s\S]*@)'')'
                                key:
                                  description: The object's key.
                                  type: string
                                  minLength: 1
                                region:
                                  description: The region, such as `eu-central-1`.
                                  type: string
                                  pattern: ^[a-z0-9-]{0,63}$
                                versionId:
                                  description: The version of the object.
                                  type: string
                                  minLength: 1
                                  x-kubernetes-validations:
                                  - message: the S3 source must be pinned to an object version
                                    rule: self != 'null'
                              required:
                              - bucket
                              - key
                              - versionId
                          required:
                          - s3
                        git:
                          description: A Git repository at a specific commit.
                          type: object
                          properties:
                            commit:
                              description: Full commit hash of 40 or 64 hex digits. Branches and tags are not allowed.
                              type: string
                              pattern: ^([0-9a-fA-F]{40}|[0-9a-fA-F]{64})$
                            url:
                              description: HTTP or HTTPS URL of the repository.
                              type: string
                              maxLength: 2048
                              pattern: ^https?://[^[:space:]]+$
                              x-kubernetes-validations:
                              - message: the URL must not contain a username or password
                                rule: '!self.matches(r''^\s*([A-Za-z][A-Za-z0-9+.-]*:[/\\])?[/\\]*([^/\\?#]*@|([^:\[/\\?#][^:/\\?#]*)?:[0-9]*[^0-9/\\?#][\s\S]*@)'')'
                          required:
                          - commit
                          - url
                        oci:
                          description: "OCI reference pinned by digest: `REFERENCE@sha256:…`."
                          type: string
                          pattern: ^[^[:space:]@]+@sha256:[0-9a-f]{64}$
                        path:
                          description: Directory within the artifact. Must be relative and must not contain `..`.
                          type: string
                          maxLength: 1024
                          x-kubernetes-validations:
                          - message: "`path` must be relative and must not contain `..` segments"
                            rule: "!self.startsWith('/') && !self.split('/').exists(p, p == '..')"
                      x-kubernetes-validations:
                      - message: exactly one of `oci`, `git` or `bucket` must be specified, unless there is only a `path`
                        rule: "(has(self.oci) ? 1 : 0) + (has(self.git) ? 1 : 0) + (has(self.bucket) ? 1 : 0) in (has(self.path) ? [0, 1] : [1])"
                  required:
                  - name
                  - source
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                maxItems: 50
              systemPrompt:
                description: Inline system prompt. Cannot be combined with `systemPromptFrom`.
                type: string
              systemPromptFrom:
                description: ConfigMap key that contains the system prompt. Cannot be combined with `systemPrompt`.
                type: object
                properties:
                  key:
                    description: Key to select.
                    type: string
                    minLength: 1
                  name:
                    description: The ConfigMap's name.
                    type: string
                    minLength: 1
                required:
                - key
                - name
              tools:
                description: MCP tools and sub-agents that the agent can call.
                type: array
                items:
                  description: "One tool source: an MCP server or another AgentTemplate."
                  type: object
                  properties:
                    agent:
                      description: A sub-agent. Cannot be combined with `mcp`.
                      type: object
                      properties:
                        description:
                          description: Description that helps the parent decide when to call this agent.
                          type: string
                          minLength: 1
                        isolation:
                          description: "`Shared` runs the agent in its parent's runtime. `Dedicated` runs it in a separate runtime."
                          type: string
                          enum:
                          - Shared
                          - Dedicated
                          default: Shared
                        name:
                          description: Tool name. Must start with a letter and contain only letters, digits, `-` and `_`.
                          type: string
                          minLength: 1
                        templateRef:
                          description: AgentTemplate that defines the sub-agent.
                          type: object
                          properties:
                            name:
                              description: The object's name.
                              type: string
                              minLength: 1
                          required:
                          - name
                      required:
                      - description
                      - name
                      - templateRef
                    mcp:
                      description: Tools of an MCP server. Cannot be combined with `agent`.
                      type: object
                      properties:
                        server:
                          description: MCP server that provides the tools.
                          type: object
                          properties:
                            kind:
                              description: The server's kind.
                              type: string
                              enum:
                              - RemoteMCPServer
                              - MCPServer
                            name:
                              description: The server's name.
                              type: string
                              minLength: 1
                          required:
                          - kind
                          - name
                        tools:
                          description: Names of the tools that the agent may use.
                          type: array
                          items:
                            type: string
                            minLength: 1
                          x-kubernetes-list-type: set
                          minItems: 1
                          maxItems: 50
                        requireApproval:
                          description: Whether the user must approve each call of these tools.
                          type: boolean
                      required:
                      - server
                      - tools
                  x-kubernetes-validations:
                  - message: exactly one of `mcp` or `agent` must be specified
                    rule: "(has(self.mcp) ? 1 : 0) + (has(self.agent) ? 1 : 0) == 1"
                maxItems: 50
            required:
            - modelConfig
            x-kubernetes-validations:
            - message: "`systemPrompt` and `systemPromptFrom` are mutually exclusive"
              rule: "!(has(self.systemPrompt) && has(self.systemPromptFrom))"
          status:
            description: Observed state of an AgentTemplate.
            type: object
            properties:
              harnesses:
                description: State of the template on each Harness that admits it.
                type: array
                items:
                  description: State of the template on one Harness.
                  type: object
                  properties:
                    conditions:
                      description: Progress of preparing the desired revision.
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
                      maxItems: 4
                    desiredRevision:
                      description: Revision that corresponds to the current spec.
                      type: string
                      minLength: 1
                    harness:
                      description: Name of the Harness.
                      type: string
                      minLength: 1
                    latestSuccessfulRevision:
                      description: Most recent revision that was prepared successfully.
                      type: string
                      minLength: 1
                  required:
                  - desiredRevision
                  - harness
                x-kubernetes-list-map-keys:
                - harness
                x-kubernetes-list-type: map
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
