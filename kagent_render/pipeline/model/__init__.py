"""The options and results that the steps of the pipeline pass to each other."""
