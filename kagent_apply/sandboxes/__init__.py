"""Wake, pause, queue and replace the sandboxes (actors) of instances.

A running actor occupies one of Substrate's workers, and there are far fewer workers than instances. An actor
therefore runs only around its turns:

- `connector` gives a task a connection to its actor. `waking` starts that actor first, and `replacement`
  creates a new one if it is lost or damaged.
- `workers` and `queue` decide which turn gets the next free worker.
- `idle` and `withdrawal` decide which instances give their workers back, and `pausing` suspends their actors.

Whoever starts or stops an actor must hold a `lease`. Creating and deleting instances is left to `instances`.
"""
