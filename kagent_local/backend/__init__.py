"""An in-process replacement for Substrate, for development. See docs/guides/running-locally.md."""
