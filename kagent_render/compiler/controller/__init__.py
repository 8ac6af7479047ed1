"""Support the agents that kagent's own controller runs, on the targets `kagent/v0` and `kagent/v1`.

These agents get only locks. `v0` compiles kagent 0.x agents. `sharing` and `stand_ins` supply the objects
that the controller finds in the cluster. `preview` converts the agents so that they can run on this machine.
`validate/project.py` lists the order in which these apply. kagent 1.0's runtimes and limits are entries in
the tables of `adapters` and `targets`.
"""
