"""Compile AgentTemplates into runtime configuration.

`resolve` looks up the objects that a template references. `assemble` combines the resolved templates of the
agents that share one sandbox (a "boundary" in the code) into a `Bundle`. An adapter then converts the
`Bundle` to the configuration format of one runtime.
"""
