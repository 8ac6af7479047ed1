"""Execute lifecycle operations against the store and Substrate, and resume interrupted ones.

`service` receives a request, `executor` schedules it, and `steps` does the work while a `lease` is held.
If that attempt fails or its replica dies, `recovery` starts another.
"""
