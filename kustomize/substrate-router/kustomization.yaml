# Lets only kagent-apply send requests through Substrate's router. See docs/guides/operating.md.
# This is separate from the `apply` base because it belongs in Substrate's namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ate-system
resources:
- networkpolicy.yaml
