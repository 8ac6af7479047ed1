"""The gRPC server. `app` starts it, `components` wires it together, and `rpc` dispatches requests."""
