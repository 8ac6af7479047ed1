"""Describe a compiled project: where rendered values come from, and what each agent depends on."""
