# What `kagent-render show --cluster` and `diff --cluster` read.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kagent-render-reader
rules:
- apiGroups: [""]
  resources: [namespaces, serviceaccounts, services]
  verbs: [list]
- apiGroups: [apps]
  resources: [daemonsets, deployments, statefulsets]
  verbs: [list]
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [list]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings, clusterroles, rolebindings, roles]
  verbs: [list]
- apiGroups:
  - kagent.dev
  - api.kagent.dev
  - kubeagents.x-k8s.io
  - toolhive.stacklok.dev
  - gateway.networking.k8s.io
  - agentgateway.dev
  - gateway.kgateway.dev
  - gateway.envoyproxy.io
  - networking.istio.io
  - security.istio.io
  - traefik.io
  - route.openshift.io
  resources: ["*"]
  verbs: [list]
- apiGroups: [render.kagent.dev]
  resources: [preparedactortemplates, preparedrevisions, preparedskills]
  verbs: [list]
# Prompts, and the settings of servers, proxies and kagent's controller.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
