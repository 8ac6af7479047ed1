"""Lock files, which record every input of a rendered agent. See docs/reference/lock.md."""
