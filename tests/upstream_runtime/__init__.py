"""Tests that run real runtimes on rendered output, with a scripted model and real MCP servers.

The built-in capability records cite some of these tests by name, and locks contain the records' digests.
Renaming a cited test therefore makes existing locks stale.
"""
