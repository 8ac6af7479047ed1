"""Look for signs that a cluster gets something else than what the builds have shown us."""
