"""Find and read a project's manifests in the working tree, the Git index or a commit."""
