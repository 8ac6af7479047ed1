"""Convert kagent 0.x manifests to the 1.0 API. Start reading at `plan.plan_migration`."""
