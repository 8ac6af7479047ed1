"""Work out which Kubernetes objects depend on which others.

Objects are linked in two ways. One can name another, as a ModelConfig names a Secret (`references.py`). Or it
can pass requests on, as a Service does between an MCP server's URL and the Pods that answer (`routes.py`).
`graph.py` combines both, so that a caller can start at an agent and find everything that it depends on.
"""
