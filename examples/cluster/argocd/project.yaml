# Restricts agent Applications to rendered objects in one namespace, from one repository.
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata:
  name: agents
spec:
  sourceRepos:
  - https://git.example.com/agents.git
  destinations:
  - server: https://kubernetes.default.svc
    namespace: agent-team
  clusterResourceWhitelist: []
  namespaceResourceWhitelist:
  - group: render.kagent.dev
    kind: PreparedRevision
  - group: render.kagent.dev
    kind: PreparedActorTemplate
  - group: render.kagent.dev
    kind: PreparedSkill
  # Remove this entry unless the repository has AgentPlugins.
  - group: kubeagents.x-k8s.io
    kind: AgentPlugin
