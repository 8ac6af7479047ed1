"""Work out what a repository can build, and which files and options each build needs."""
