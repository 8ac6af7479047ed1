"""The drivers that run actors: on Substrate, or as local processes."""
