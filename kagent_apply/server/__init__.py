"""The server. The module `app` starts it, `components` builds its parts, and `dispatch` runs requests."""
