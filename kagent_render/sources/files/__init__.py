"""Read, parse and edit the files of a repository."""
