# Selects the older Substrate API, `ate.dev/v1alpha1`. Its ActorTemplates are Kubernetes objects, so the server
# needs the right to delete the unused ones. Add this directory to `components`, after ../cluster.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- access.yaml
patches:
- path: target.yaml
