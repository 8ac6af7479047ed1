"""Build and validate ActorTemplates for each supported Substrate API. See `docs/reference/targets.md`."""
