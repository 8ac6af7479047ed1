apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    kustomize.toolkit.fluxcd.io/ssa: IfNotPresent
  name: agentplugins.kubeagents.x-k8s.io
spec:
  group: kubeagents.x-k8s.io
  names:
    kind: AgentPlugin
    listKind: AgentPluginList
    plural: agentplugins
    shortNames:
    - ap
    singular: agentplugin
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetProfile
      name: Profile
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A plugin for a PlatformAgent, packaged as an OCI image.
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
            description: A plugin that extends a PlatformAgent.
            type: object
            properties:
              agentRef:
                description: Name of the PlatformAgent to extend.
                type: string
              config:
                description: YAML text that is merged into the agent's configuration.
                type: string
              env:
                description: Environment variables to add to the agent's container.
                type: array
                items:
                  description: An environment variable, in the same format as in a Pod.
                  type: object
                  properties:
                    name:
                      description: The variable's name.
                      type: string
                      pattern: ^[ -<>-~]+$
                    value:
                      description: Literal value. Cannot be combined with `valueFrom`.
                      type: string
                    valueFrom:
                      description: Source of the value. Cannot be combined with a non-empty `value`.
                      type: object
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap.
                          type: object
                          properties:
                            key:
                              description: Key to select.
                              type: string
                            name:
                              description: The object's name.
                              type: string
                              default: ""
                            optional:
                              description: Whether the object or its key may be missing.
                              type: boolean
                          required:
                          - key
                          x-kubernetes-map-type: atomic
                        fieldRef:
                          description: A field of the pod.
                          type: object
                          properties:
                            apiVersion:
                              description: API version that `fieldPath` refers to. Defaults to `v1`.
                              type: string
                            fieldPath:
                              description: The field, such as `metadata.name`.
                              type: string
                          required:
                          - fieldPath
                          x-kubernetes-map-type: atomic
                        fileKeyRef:
                          description: A key of an env file.
                          type: object
                          properties:
                            key:
                              description: The key in the file.
                              type: string
                            optional:
                              description: Whether the file or its key may be missing.
                              type: boolean
                              default: false
                            path:
                              description: The file's path in the volume.
                              type: string
                            volumeName:
                              description: Name of the volume that contains the file.
                              type: string
                          required:
                          - key
                          - path
                          - volumeName
                          x-kubernetes-map-type: atomic
                        resourceFieldRef:
                          description: A resource limit or request of a container.
                          type: object
                          properties:
                            containerName:
                              description: Name of the container.
                              type: string
                            divisor:
                              description: Unit of the exposed value, such as `1Mi`.
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            resource:
                              description: The limit or request, such as `limits.cpu`.
                              type: string
                          required:
                          - resource
                          x-kubernetes-map-type: atomic
                        secretKeyRef:
                          description: A key of a Secret.
                          type: object
                          properties:
                            key:
                              description: Key to select.
                              type: string
                            name:
                              description: The object's name.
                              type: string
                              default: ""
                            optional:
                              description: Whether the object or its key may be missing.
                              type: boolean
                          required:
                          - key
                          x-kubernetes-map-type: atomic
                      x-kubernetes-validations:
                      - message: exactly one of `configMapKeyRef`, `fieldRef`, `fileKeyRef`, `resourceFieldRef` or `secretKeyRef` must be specified
                        rule: "(has(self.configMapKeyRef) ? 1 : 0) + (has(self.fieldRef) ? 1 : 0) + (has(self.fileKeyRef) ? 1 : 0) + (has(self.resourceFieldRef) ? 1 : 0) + (has(self.secretKeyRef) ? 1 : 0) == 1"
                  required:
                  - name
                  x-kubernetes-validations:
                  - fieldPath: .valueFrom
                    message: "`valueFrom` must not be set when `value` is not empty"
                    rule: "!has(self.valueFrom) || !has(self.value) || self.value == ''"
                maxItems: 1000
              image:
                description: OCI image that contains the plugin.
                type: string
                maxLength: 2048
                x-kubernetes-validations:
                - message: the image reference must not contain a username or password
                  rule: self.matches('^[^@]*@sha256:[0-9A-Fa-f]*$') || !self.matches(r'^\s*([A-Za-z][A-Za-z0-9+.-]*:[/\\])?[/\\]*([^/\\?#]*@|([^:\[/\\?#][^:/\\?#]*)?:[0-9]*[^0-9/\\?#][\s\S]*@)')
              imagePullPolicy:
                description: Image pull policy. Defaults to `IfNotPresent`.
                type: string
                enum:
                - Always
                - Never
                - IfNotPresent
              targetProfile:
                description: Hermes profile to install the plugin into. Omit it to use the default profile.
                type: string
                maxLength: 63
                pattern: ^[a-z0-9][a-z0-9-]*$
                x-kubernetes-validations:
                - message: "`targetProfile` must not be `default`"
                  rule: self != 'default'
            required:
            - agentRef
            - image
          status:
            description: Observed state of an AgentPlugin.
            type: object
            properties:
              conditions:
                description: Detailed status conditions.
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
              lastUpdated:
                description: Time of the last status update.
                type: string
                format: date-time
              observedGeneration:
                description: Most recent generation observed by the controller.
                type: integer
                format: int64
              phase:
                description: Summary of the plugin's state, such as `Ready` or `Degraded`.
                type: string
              targetAgents:
                description: PlatformAgents that the plugin is installed in.
                type: array
                items:
                  type: string
        x-kubernetes-validations:
        - message: an AgentPlugin name must start with a letter and use only lowercase letters and digits
          rule: self.metadata.name.matches('^[a-z][a-z0-9]*$')
        - message: an AgentPlugin name must have at most 56 characters
          rule: self.metadata.name.size() <= 56
    served: true
    storage: true
    subresources:
      status: {}
