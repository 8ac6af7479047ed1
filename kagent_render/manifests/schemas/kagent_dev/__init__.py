"""`kagent.dev/v1alpha2`, the API of the proposal. The models of kagent 1.x reuse many of its fields."""
