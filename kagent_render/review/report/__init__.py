"""Format a review for a terminal, a pull request, a browser or a script. Nothing here decides a verdict."""
