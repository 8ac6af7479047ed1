"""Work out what the agents in any GitOps repository or cluster can do, and what a change adds."""
