"""Match Harnesses with AgentTemplates, build each pair's agent tree, and split it into boundaries."""
