"""Instances, their shares and the revisions that they need, in SQLite or PostgreSQL.

Many callers' work in one go.
"""
