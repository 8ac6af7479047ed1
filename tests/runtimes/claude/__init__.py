"""Tests of the claude adapter's output with the real Claude Code CLI."""
