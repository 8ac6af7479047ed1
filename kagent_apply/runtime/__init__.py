"""Agent runtimes that run inside an actor."""
