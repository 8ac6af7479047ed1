"""The pydantic models of the manifests, in one package for each API group.

They also generate the JSON Schemas and CRDs, so their docstrings are user documentation.
"""
