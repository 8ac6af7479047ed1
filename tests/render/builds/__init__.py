"""Tests for kustomize, Flux, Argo CD and Helm as input."""
