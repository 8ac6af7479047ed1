"""Compile Harnesses and AgentTemplates into locks and ActorTemplates. Start reading at `prepare.py`.

The compiler does no I/O. The code calls a sandbox a "boundary", as the proposal does.
"""
