# Enables the controller, which writes status and deletes unused ActorTemplates.
# Add this directory to `components` in the kustomization that uses the base.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- access.yaml
patches:
- path: token.yaml
