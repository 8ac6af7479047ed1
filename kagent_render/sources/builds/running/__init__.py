"""Run kustomize and Helm safely, and turn their output into objects that point at their source files."""
