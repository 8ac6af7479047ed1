"""Errors and warnings about manifests, and their formatting for terminals and CI systems."""
