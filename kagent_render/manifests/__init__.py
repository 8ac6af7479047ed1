"""Validate manifests and convert them to the version-independent types in `hub`.

Start at `decoding`. The pydantic models of each kind also generate the JSON Schemas and CRDs, so their
docstrings are user documentation.
"""
