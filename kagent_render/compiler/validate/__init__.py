"""Before the steps: validate a project's manifests and settings. Start with `project.py`."""
