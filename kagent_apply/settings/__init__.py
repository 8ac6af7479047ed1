"""What the service is told at its start: flags, a file, the environment.

What an address of a network means, to whichever room it is given.
"""
