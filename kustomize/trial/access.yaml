# Agents can read the server's service account token, so it only lists the agents of this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kagent-apply
rules:
- apiGroups: [render.kagent.dev]
  resources: [preparedrevisions, preparedactortemplates, preparedskills]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kagent-apply
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kagent-apply
subjects:
- kind: ServiceAccount
  name: kagent-apply
