"""Read an existing output directory, and update it. Several steps need to know what was rendered before."""
