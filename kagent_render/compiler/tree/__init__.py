"""Match Harnesses with AgentTemplates, build each agent's tree of sub-agents, and split it into sandboxes."""
