"""The commands of kagent-apply: the only room that prints, exits or reads the environment.

What every command that asks a server has in common: the connection, and how replies are shown.
"""
