"""An implementation of Go's text/template that matches the output of Go 1.27.

Start with `exec.parse_template`. Most modules are named after the Go source that they correspond to.

A prompt must render exactly as it does in kagent. The library gotpl differs from Go, and a tiny template can
exhaust its memory. Calling Go itself would mean shipping a binary in every wheel.
"""
