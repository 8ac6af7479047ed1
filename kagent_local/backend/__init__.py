"""An in-process replacement for Substrate, for development. See docs/guides/local-backend.md."""
