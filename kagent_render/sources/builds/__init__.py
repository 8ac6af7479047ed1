"""Build manifests as kustomize, Helm, Flux and Argo CD do.

The agent in a file is often not the agent that is deployed, because an overlay patches it or a chart fills in
its values. A lock must describe the deployed one, so we run the same builds. Read the modules in this order:

1. `project` decides what a project builds. `entrypoints` has the graph of the candidates, and `catalog`
   says what is written in their files.
2. `kustomize`, `deployers` and `releases` work out which files and options a build needs, and run nothing.
   Only `includes` says what a kustomization includes, and only `selectors` what a patch selects.
3. `builder` carries out the builds, through `kustomize_build`, `helm` and `substitution`.
4. `built` traces each resulting object back to its file, for diagnostics.
5. `problems` gives each failure its severity, and `unfollowed` names what we could not look into.

The package has one word for each state of a file:

- An *input* is a file that a build reads.
- A *claimed* file belongs to a build, and so is not also read as a plain manifest.
- An *unlisted* file has agents, but no entry point includes it.
- An *excluded* file is left out of every build on purpose, as the rendered output is.
- A *skipped* kustomization cannot be built and has no agents, so we go on without it.

The repository may come from an untrusted pull request. `programs` therefore gives kustomize and Helm only a
copy of the checked files, and `secrets` keeps the values of Secrets out of the results.
"""
