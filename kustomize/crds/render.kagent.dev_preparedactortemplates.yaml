apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: preparedactortemplates.render.kagent.dev
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: render.kagent.dev
  scope: Namespaced
  names:
    kind: PreparedActorTemplate
    listKind: PreparedActorTemplateList
    plural: preparedactortemplates
    singular: preparedactortemplate
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: An ActorTemplate of Substrate 1.0, which kagent-apply creates for a PreparedRevision.
        type: object
        required: [spec]
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Substrate's ActorTemplate message. kagent-apply verifies it against the lock.
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-map-type: atomic
