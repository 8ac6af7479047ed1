"""Step 6: explain the errors, and how the existing output differs from the planned files."""
