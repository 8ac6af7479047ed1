"""Build manifests as kustomize, Helm, Flux and Argo CD do."""
