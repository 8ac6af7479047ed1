# This is the address that the server would have in a cluster. On your machine, `--mcp` replaces it.
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata:
  namespace: agent-team
  name: git
spec:
  description: Reads and changes a Git repository.
  url: http://mcp-server-git.tools.svc.cluster.local:8080/mcp
