# kagent's tool server, with as much access as its chart gives it by default. Do not deploy this.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: tools}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: tools, namespace: ops}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: tools, namespace: ops}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: tools, namespace: ops}
spec:
  selector: {matchLabels: {app: tools}}
  template:
    metadata: {labels: {app: tools}}
    spec:
      serviceAccountName: tools
      containers: [{name: tools, image: "ghcr.io/kagent-dev/kagent/tools:0.2.1"}]
---
apiVersion: v1
kind: Service
metadata: {name: tools, namespace: ops}
spec: {selector: {app: tools}, ports: [{port: 8084}]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {name: cluster, namespace: ops}
spec: {description: Kubernetes tools, url: "http://tools.ops:8084/mcp"}
