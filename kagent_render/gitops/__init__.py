"""The Argo CD plugin, and the code that commits rendered output to a separate branch."""
