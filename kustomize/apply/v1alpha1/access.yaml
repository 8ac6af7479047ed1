apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kagent-apply-v1alpha1
rules:
- apiGroups: [ate.dev]
  resources: [actortemplates]
  verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kagent-apply-v1alpha1
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kagent-apply-v1alpha1
subjects:
- kind: ServiceAccount
  name: kagent-apply
  namespace: kagent
