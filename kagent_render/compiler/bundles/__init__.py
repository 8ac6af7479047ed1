"""Step 4: compile each sandbox into a runtime bundle, in the format of one of the `adapters`."""
