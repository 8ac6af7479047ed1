"""Run kagent-runtime in real gVisor sandboxes. Substrate's API, router and gateway are stand-ins."""
