from .tools import SCHEMA, find_runbook


def register(ctx):
    """Add the plugin's tool. Hermes calls this function when the agent starts."""
    ctx.register_tool(name="find_runbook", toolset="runbooks", schema=SCHEMA, handler=find_runbook)
