"""Compare two sets of locks. Nothing in this package reads a file, a manifest or a cluster."""
