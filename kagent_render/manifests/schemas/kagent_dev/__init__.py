"""`kagent.dev/v1alpha2` and `kagent.dev/v1alpha3`, the APIs of the proposal and of the 1.0 pre-releases."""
