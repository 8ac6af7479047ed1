# Sets the image. The environment variables override the settings of the base.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kagent-apply
  namespace: kagent
spec:
  template:
    spec:
      containers:
      - name: kagent-apply
        image: registry.example.com/kagent-apply:v0.1.0 # Add the digest that the push printed.
        env:
        - {name: KAGENT_APPLY_NAMESPACES, value: agent-team}
        - {name: KAGENT_APPLY_OIDC_ISSUER, value: "https://issuer.example.com"}
        - {name: KAGENT_APPLY_OIDC_GROUPS_CLAIM, value: groups}
