"""Match Harnesses with AgentTemplates, expand agent trees, and split the trees into runtimes."""
