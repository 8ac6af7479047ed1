"""Kubernetes-compatible YAML parsing, strict JSON parsing, and deterministic YAML and JSON output."""
