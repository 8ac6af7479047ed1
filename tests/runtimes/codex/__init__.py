"""Tests of the codex adapter's output with the real Codex CLI."""
