# What `kagent-render diff --cluster` reads. See docs/guides/auditing.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kagent-render-reader
rules:
- apiGroups: [render.kagent.dev]
  resources: [preparedactortemplates, preparedrevisions, preparedskills]
  verbs: [list]
