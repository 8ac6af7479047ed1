"""Find the files and objects that may deploy agents in a way that the review cannot build.

The review can run kustomize and Helm, but a repository may also install kagent with Terraform, a shell script
or an ApplicationSet. If we ignored those, a pull request could give an agent any access and still pass. So
`search.py` passes everything that no build accounts for to this package, which reports each suspect as a
*gap* (see `Gap` in `kinds/base.py`). A gap affects the two gates differently:

- `--fail-on widening` fails if the gap's `content` changes, which is usually the whole file.
- `--fail-on risk` fails only if the gap has a new digest in its `grants`. There is one digest for each *unit*
  that concerns agents: a shell command, a Terraform block or a YAML document (see `units.py`).

For example, take a script that installs both Prometheus and kagent with Helm. Only the command for kagent is
a unit. Adding `--set rbac.clusterScoped=true` to it is a risk, but editing the other command is not.

We never run these files, so every check here is a heuristic that searches their text.
docs/reference/inputs.md lists the cases for users. All paths are relative to the repository.

Start reading at `collect.py`, which runs the checks. `files.py` checks files, and hands them on to
`scripts.py`, `programs.py` or `values.py`. `generators.py` checks objects from which a controller creates
other objects. `installation.py` checks the settings of kagent itself.
"""
