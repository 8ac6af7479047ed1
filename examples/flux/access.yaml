# Allows Flux to manage only the ActorTemplates in this namespace.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: agents
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: agents
rules:
- apiGroups: [ate.dev]
  resources: [actortemplates]
  verbs: [get, list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: agents
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: agents
subjects:
- kind: ServiceAccount
  name: agents
