"""Fetch Git repositories and resolve their refs with `git`, and read their objects with dulwich.

`fetch` downloads from a server with the settings and credentials that `access` allows. `local` reads a
clone's objects. `repository` and `command` work on the user's own repository. dulwich is
imported on demand to keep startup fast.
"""
