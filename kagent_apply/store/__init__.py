"""Persist instances and their revisions in SQLite or PostgreSQL."""
