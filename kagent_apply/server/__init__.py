"""The server. `app` starts it, `components` wires it together, and `dispatch` runs requests."""
