"""Fetch images and artifacts from OCI registries, verifying every digest."""
