"""Integrations with Git and deployment tools: Argo CD, KRM functions, branches, merges and provenance."""
