"""Test which capabilities an agent runtime really has."""
