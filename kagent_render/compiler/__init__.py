"""Compile AgentTemplates into runtime configuration.

`resolve` looks up the objects that a template references. `assemble` combines the resolved templates of the
agents that share one sandbox (a boundary) into a `Bundle`. An adapter then translates the bundle for a
specific runtime.
"""
