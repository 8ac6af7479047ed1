"""Plan, compare and write the files in the output directory."""
