# Anything that no rule grants is denied. The groups come from the tokens of your OIDC issuer.
apiVersion: apply.kagent.dev/v1alpha1
kind: AccessPolicy
spec:
  rules:
  - groups: [agent-team]
    namespaces: [agent-team]
    verbs: ["*"]
  # Operators can stop and update anyone's instances, but cannot read their conversations.
  - groups: [sre]
    namespaces: ["*"]
    verbs: ["*", all-creators]
