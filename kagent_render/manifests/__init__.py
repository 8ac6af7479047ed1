"""Validate manifests against the models in `schemas`, and convert them to the types in `hub`.

Start at `decoding`.
"""
