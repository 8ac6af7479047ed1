"""Build manifests as kustomize, Helm, Flux and Argo CD do.

The agent in a file is often not the agent that is deployed, because an overlay patches it or a chart fills in
its values. A lock must describe the deployed one, so we run the same builds. `project.py` is the place to
start reading. It takes three steps, each of which has a package that uses only the earlier ones:

1. `planning` reads the repository, and runs nothing. Its `graph` has everything that could be built, each
   with a `plan` of the files that it needs, and its `scope` says which of that concerns the project. Only
   `includes` says what a kustomization includes, and only `selectors` what a patch selects.
2. `running` carries out the builds, starting from `builder`, and traces each object back to its file.
3. `checks` looks for signs that the builds have missed something, such as a base that no longer exists.

Any step can find a problem, and `problems.py` gives it its severity. `proposal.py` writes the lines that a
project needs in `spec.entrypoints`, and `naming.py` says which names a left-out object may have had.

The package has one word for each state of a file:

- An *input* is a file that a build reads.
- A *claimed* file belongs to a build, and so is not also read as a plain manifest.
- An *owned* file lies in the directory of a build, and so counts only if an entry point includes it.
- A *stray* file has an agent or a plugin, and lies beside the listed builds but in no listed `directory`.
- A *left-out* file has kagent objects and is claimed, owned or stray, but no entry point includes it.
- An *excluded* file is left out of every build on purpose, as the rendered output is.
- A *skipped* kustomization cannot be built and has no agents, so we go on without it.
- An *omitted* path, such as a symbolic link, is one that a directory listing does not count as a file.

The repository may come from an untrusted pull request. `programs` therefore gives kustomize and Helm only a
copy of the checked files, and `secrets` keeps the values of Secrets out of the results.
"""
