"""The `kagent-render` commands. Each one parses its arguments, calls the library and prints the result."""
