"""Validate artifact content against the Agent Skills and Agent Plugins specifications."""
