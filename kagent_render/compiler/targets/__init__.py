"""Step 5: build an ActorTemplate for each bundle. See `docs/reference/targets.md`."""
