"""Execute lifecycle operations against the store and Substrate, and resume interrupted ones.

A request enters `service`, is scheduled by `executor`, and runs the functions in `steps` under a `lease`.
"""
