"""The KRM functions specification: ResourceLists, their items, and results.

Merging the output of two branches: a file follows from the merged manifests, or says why it cannot.

What was made of what: in-toto statements with SLSA provenance.

The output on a branch of its own: its files and records there, its commits, its way to a remote.
"""
