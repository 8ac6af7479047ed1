"""An implementation of Go's text/template that matches the output of Go 1.27.

Start with `exec.parse_template`. Most modules are named after the Go source that they correspond to.
"""
