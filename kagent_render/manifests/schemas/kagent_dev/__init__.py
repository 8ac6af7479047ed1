"""`kagent.dev/v1alpha2`, the API of the Harness proposal, and the fields that kagent 1.0 shares with it."""
