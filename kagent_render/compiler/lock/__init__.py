"""Step 6: record one prepared revision, as a lock that pins every input. See `docs/reference/lock.md`."""
