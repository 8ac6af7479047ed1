apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: agents
spec:
  interval: 5m
  timeout: 60s
  url: https://git.example.com/agents.git
  ref:
    branch: main
  # Apply only commits that are signed with one of these keys.
  verify:
    mode: HEAD
    secretRef:
      name: agents-authors
  # Include only the rendered output in the artifact.
  ignore: |
    /*
    !/rendered
