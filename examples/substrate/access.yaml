apiVersion: v1
kind: Namespace
metadata:
  name: agent-team
  labels:
    ate.dev/api-access: "true" # Substrate's NetworkPolicy admits only namespaces with this label.
---
apiVersion: v1
kind: Namespace
metadata:
  name: agent-workers
  labels:
    # Workers run as root, with SYS_ADMIN and a directory of their node. Give no team access to this namespace.
    pod-security.kubernetes.io/enforce: privileged
---
# `kagent-apply doctor` checks that each agent has a WorkerPool.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kagent-apply-trial
rules:
- apiGroups: [ate.dev]
  resources: [workerpools]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kagent-apply-trial
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kagent-apply-trial
subjects:
- kind: ServiceAccount
  name: kagent-apply
  namespace: agent-team
