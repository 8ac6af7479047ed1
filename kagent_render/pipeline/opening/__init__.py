"""Step 1: find the projects, and check that this release and Git's settings can work with them."""
