"""Data types, request validation and the lifecycle state machine. This package performs no I/O."""
