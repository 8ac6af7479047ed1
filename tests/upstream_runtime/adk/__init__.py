"""Tests of the python adapter's output with google-adk and kagent-adk."""
