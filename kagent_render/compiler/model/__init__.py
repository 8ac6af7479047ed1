"""The data types that the steps of `prepare` pass to each other."""
