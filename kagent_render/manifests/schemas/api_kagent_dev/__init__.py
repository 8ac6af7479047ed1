"""`api.kagent.dev/v1alpha3`, the API of kagent 1.0. New fields belong here."""
