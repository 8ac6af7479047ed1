"""Give an agent its tools, and run the calls that its model asks for.

Start with `base.py`, because every call passes through its `AgentTool`. `toolbox.py` collects an agent's
tools, and `schemas.py` adapts their schemas to the provider. `mcp.py` selects and calls the tools of MCP
servers, with the help of these modules:

- `connection.py` sends the requests, and `sessions.py` records which sessions were used or lost.
- `definitions.py` reads a server's list of tools, and `pins.py` holds it to the list that is in Git.
- `limits.py` says how much we read from a server.
- `results.py` converts a tool's result to text.
- `dedicated.py` calls Dedicated sub-agents.
"""
