"""Diagnostics, file formats, errors and other code that every tier uses."""
