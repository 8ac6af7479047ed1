apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: preparedskills.render.kagent.dev
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: render.kagent.dev
  scope: Namespaced
  names:
    kind: PreparedSkill
    listKind: PreparedSkillList
    plural: preparedskills
    singular: preparedskill
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: The files of a skill, which kagent-apply gives to the agent of a PreparedRevision.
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
            description: The skill's name, files and digest. kagent-apply verifies them against the lock.
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-map-type: atomic
