"""Persist instances, shares and their revisions in SQLite or PostgreSQL."""
