"""Give an agent its tools, and run the calls that its model asks for.

Start with `base.py`, because every call passes through its `AgentTool`. `toolbox.py` collects an agent's
tools, and `schemas.py` adapts their schemas to the provider. `mcp.py` calls MCP servers and Dedicated
sub-agents, and `pins.py` holds a server to the definitions that were committed to Git.
"""
