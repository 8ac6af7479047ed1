# Allows Flux to manage only the rendered objects in this namespace.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: agents
  namespace: agent-team
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: agents
  namespace: agent-team
rules:
- apiGroups: [render.kagent.dev]
  resources: [preparedrevisions, preparedactortemplates, preparedskills]
  verbs: [get, list, watch, create, patch, delete]
# Remove this rule unless the repository has AgentPlugins.
- apiGroups: [kubeagents.x-k8s.io]
  resources: [agentplugins]
  verbs: [get, list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: agents
  namespace: agent-team
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: agents
subjects:
- kind: ServiceAccount
  name: agents
  namespace: agent-team
