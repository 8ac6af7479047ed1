"""Diagnostics, file formats, errors and other code that all other packages use."""
