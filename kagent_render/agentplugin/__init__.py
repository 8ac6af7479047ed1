"""Compile kube-agents' AgentPlugins into kustomize patches. See docs/guides/agent-plugins.md.

This package reproduces what the kube-agents operator does for a PlatformAgent, which runs on the Hermes agent
runtime. Start reading at `compile.py`. `configmap.py` merges each plugin's configuration into the agent's,
`config.py` has the rules of that merge and its warnings, and `component.py` writes the patches.
`reserved.py` has the names that a plugin may not use.
Only `images.py` and `registry.py` do I/O. The schemas are in `kagent_render.manifests`, with those of
every other kind.
"""
