"""Build manifests as kustomize, Helm, Flux and Argo CD do.

The agent in a file is often not the agent that is deployed, because an overlay patches it or a chart fills in
its values. A lock must describe the deployed one, so we run the same builds. Read the modules in this order:

1. `selection` decides what a project builds, among the candidates that `entrypoints` finds.
2. `kustomize`, `deployers` and `releases` work out which files and options a build needs, and run nothing.
3. `builder` carries out the builds, through `kustomize_build`, `helm` and `substitution`.
4. `built` traces each resulting object back to its file, for diagnostics.

The repository may come from an untrusted pull request. `programs` therefore gives kustomize and Helm only a
copy of the checked files, and `secrets` keeps the values of Secrets out of the results.
"""
