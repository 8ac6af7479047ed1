# Adds health checks for PreparedRevisions and ActorTemplates. List this directory under `components` in the
# kustomization that installs Argo CD.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: health.yaml
