"""The Argo CD plugin, and output branches."""
