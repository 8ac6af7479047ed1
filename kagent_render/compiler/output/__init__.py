"""Work out which files the output directory should contain, and at which paths."""
