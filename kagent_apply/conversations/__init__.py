"""Conversations between clients and actors."""
