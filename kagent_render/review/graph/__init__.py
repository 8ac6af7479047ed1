"""Show what each agent depends on, for the `graph` command and the diagrams of `show`.

`overview.py` lists an agent's sub-agents, and `dependencies.py` builds a tree of what each of them uses.
`impact.py` searches those trees for one object, while `diagram.py` and `sandboxes.py` draw them.
"""
