"""Compile kube-agents' AgentPlugins into kustomize patches. See docs/guides/agent-plugins.md.

This package reproduces what the kube-agents operator does for a PlatformAgent, which runs on the Hermes agent
runtime. Start reading at `compile.py`. `config.py` merges each plugin's configuration into the agent's, and
`component.py` writes the patches. Only `images.py` and `registry.py` do I/O. The schemas of the two kinds are
in `kagent_render.manifests`, with those of every other kind.
"""
