"""Step 5: look in the rest of the repository for mistakes that would remove an agent or bypass its lock."""
