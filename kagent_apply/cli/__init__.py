"""The `kagent-apply` command line, a thin layer over `Client` and `serve`."""
