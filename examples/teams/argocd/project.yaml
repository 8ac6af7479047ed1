# Restricts agent Applications to rendered objects in the teams' namespaces, from one repository.
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata:
  name: agents
spec:
  sourceRepos:
  - https://git.example.com/agents.git
  destinations:
  - server: https://kubernetes.default.svc
    namespace: billing
  - server: https://kubernetes.default.svc
    namespace: support
  clusterResourceWhitelist: []
  namespaceResourceWhitelist:
  - group: render.kagent.dev
    kind: PreparedRevision
  - group: render.kagent.dev
    kind: PreparedActorTemplate
  - group: render.kagent.dev
    kind: PreparedSkill
