"""Step 4: turn the compiled agents into the files that the output directory should contain."""
