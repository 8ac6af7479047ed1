"""The steps of the GitHub action in action.yml. They need only the standard library, `git` and `gh`."""
