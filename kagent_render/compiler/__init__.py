"""Compile AgentTemplates into runtime configuration.

`resolve` looks up the objects that a template references. `assemble` merges the settings of all agents in one
sandbox into a `Bundle`. The code calls a sandbox a "boundary". An adapter then converts the `Bundle` to the
configuration format of one runtime.
"""
