# Adds a second sidecar, the plugin `kagent-render-next`, so that repositories can move to a new renderer one at a time.
# List it after ../argocd-cmp, and set the image `kagent-render-next`. See docs/guides/argocd-plugin.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
- name: kagent-render-next-plugin
  files:
  - plugin.yaml
patches:
# This patch changes nothing, but it fails the build if there is no repo server. The next one would silently do nothing.
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: argocd-repo-server
- path: sidecar.yaml
  target:
    kind: Deployment
    name: argocd-repo-server
