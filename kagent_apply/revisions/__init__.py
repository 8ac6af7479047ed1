"""Load committed revisions from a Git ref and select the one to serve for each agent."""
