"""Fetch, verify and cache the artifacts that contain skills and plugins.

Start at `fetch.resolve_sources`, which returns a `Package` of in-memory files for each source.
"""
