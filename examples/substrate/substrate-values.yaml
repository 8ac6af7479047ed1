# Helm replaces each list as a whole, so kagent's own entries are repeated before ours.
ateApi:
  authorization:
    # An owner controls all of Substrate. Outside a trial, give the server a role in each atespace instead.
    bootstrapOwners:
    - spiffe://cluster.local/ns/kagent/sa/kagent-controller
    - system:serviceaccount:ate-system:ate-client
    - spiffe://cluster.local/ns/agent-team/sa/kagent-apply
atenetRouter:
  # These clients may send messages to sandboxes.
  ingressAllowedSPIFFEIDs:
  - spiffe://cluster.local/ns/kagent/sa/kagent-controller
  - spiffe://cluster.local/ns/agent-team/sa/kagent-apply
credentialProvider:
  # Substrate may add the Secrets of these namespaces to the requests of their agents.
  namespacePolicies:
  - {atespace: kagent, allowedNamespaces: [kagent]}
  - {atespace: agent-team, allowedNamespaces: [agent-team]}
atelet:
  # Inside the cluster, `localhost` is not your machine, so Substrate needs another name for the registry.
  extraArgs: ["--localhost-registry-replacement=kind-registry:5000"]
