"""Lock files, which record every input of a rendered pair. See docs/reference/lock.md."""
