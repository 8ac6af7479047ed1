"""The kinds of source that objects come from: plain files, kustomize builds and Helm releases."""
