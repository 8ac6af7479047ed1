# Settings for `kubectl ate install`. Each `values` holds Helm values for one of Substrate's charts.
timeout: 10m
releases:
  atelet:
    values:
      atelet:
        # Inside the cluster, `localhost` is not your machine, so Substrate needs another name for the registry.
        extraArgs: ["--localhost-registry-replacement=kind-registry:5000"]
  substrate:
    values:
      ateApi:
        authorization:
          # An owner controls all of Substrate. Outside a trial, give the server a role in each atespace instead.
          bootstrapOwners:
          - system:serviceaccount:ate-system:ate-client # This is the account that `kubectl ate` uses.
          - spiffe://cluster.local/ns/agent-team/sa/kagent-apply
      atenetRouter:
        # These clients may send messages to sandboxes.
        ingressAllowedSPIFFEIDs:
        - spiffe://cluster.local/ns/agent-team/sa/kagent-apply
      credentialProvider:
        # Substrate may add the Secrets of these namespaces to the requests of their agents.
        namespacePolicies:
        - {atespace: agent-team, allowedNamespaces: [agent-team]}
