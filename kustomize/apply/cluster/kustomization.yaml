# Makes kagent-apply serve what Argo CD or Flux applied, instead of what is in Git.
# Add this directory to `components` in the kustomization that uses the base.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- access.yaml
patches:
- path: token.yaml
