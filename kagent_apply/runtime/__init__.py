"""kagent-runtime, which runs one boundary inside an actor. See docs/reference/runtimes.md."""
