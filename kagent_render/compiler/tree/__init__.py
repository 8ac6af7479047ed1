"""Step 1: find each agent, resolve its tree of AgentTemplates, and reject cycles."""
