"""`kagent.dev/v1alpha2`, the API of the proposal. The models of kagent 1.0 reuse many of its fields."""
