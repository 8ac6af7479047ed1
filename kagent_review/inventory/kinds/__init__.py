"""The kinds of *source*. A source is anything in a repository that yields Kubernetes objects.

`plain.py` handles a manifest that is applied as it is written, `kustomize.py` a directory that kustomize,
Flux or Argo CD builds, and `helm.py` a release of a chart. `base.py` defines the interface that they share,
and the `Gap` that a source reports for whatever it cannot build.
"""
