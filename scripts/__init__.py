"""Maintenance scripts that the Makefile runs."""
