# What `kagent-render diff --cluster` reads for the target kagent/v1. Create it in each namespace of the project.
# See docs/guides/auditing.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kagent-render-manifest-reader
rules:
- apiGroups: [api.kagent.dev]
  resources:
  - agents
  - agenttemplates
  - egresspolicies
  - harnesses
  - modelconfigs
  - modelproviderconfigs
  - remotemcpservers
  - sandboxtemplates
  verbs: [list]
# Prompts and headers can come from ConfigMaps. This reads all of a namespace's ConfigMaps, and no Secret.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list]
