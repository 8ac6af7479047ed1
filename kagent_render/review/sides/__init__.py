"""Load the two sides of a review: the locks of the base, and the compiled manifests of the head."""
