apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kagent-apply
rules:
- apiGroups: [kagent.dev]
  resources: [agenttemplates, harnesses]
  verbs: [get, list, watch]
- apiGroups: [kagent.dev]
  resources: [agenttemplates/status, harnesses/status]
  verbs: [patch]
- apiGroups: [api.kagent.dev]
  resources: [agents]
  verbs: [get, list, watch]
- apiGroups: [api.kagent.dev]
  resources: [agents/status]
  verbs: [patch]
- apiGroups: [ate.dev]
  resources: [workerpools]
  verbs: [list, watch]
- apiGroups: [ate.dev]
  resources: [actortemplates]
  verbs: [list, watch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kagent-apply
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kagent-apply
subjects:
- kind: ServiceAccount
  name: kagent-apply
  namespace: kagent
---
# Leader election: only the replica that holds the Lease writes to the cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kagent-apply
  namespace: kagent
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  # This name must differ from that of the generated ConfigMap, or kustomize appends the ConfigMap's hash to it.
  resourceNames: [kagent-apply-leader]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kagent-apply
  namespace: kagent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kagent-apply
subjects:
- kind: ServiceAccount
  name: kagent-apply
  namespace: kagent
---
# Allow egress to the API server on its usual ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kagent-apply-cluster
  namespace: kagent
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kagent-apply
  policyTypes: [Egress]
  egress:
  - ports:
    - port: 443
      protocol: TCP
    - port: 6443
      protocol: TCP
