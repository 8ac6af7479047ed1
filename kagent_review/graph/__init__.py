"""The dependency graph of a compiled project, for the `graph` command."""
