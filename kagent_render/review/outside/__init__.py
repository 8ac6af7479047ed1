"""Check the few things outside the locks that decide whether the locks are what runs."""
