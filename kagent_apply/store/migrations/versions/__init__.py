"""Schema migrations, ordered by `down_revision`."""
