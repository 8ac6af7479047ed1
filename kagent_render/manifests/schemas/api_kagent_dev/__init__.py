"""`api.kagent.dev/v1alpha3`, the API of kagent 1.x. New fields belong here."""
