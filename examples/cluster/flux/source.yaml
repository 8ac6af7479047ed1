apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: agents
  namespace: flux-system
spec:
  interval: 1m
  url: https://git.example.com/agents.git
  ref:
    branch: main
