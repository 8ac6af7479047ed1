"""Compile kube-agents AgentPlugins into kustomize patches.

This package reproduces what the kube-agents operator does for a PlatformAgent, which runs on the Hermes agent
runtime. Start reading at `compile`. See docs/guides/agent-plugins.md.
"""
