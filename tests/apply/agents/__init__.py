"""Tests that run agents on the real server and runtime, with a scripted model."""
