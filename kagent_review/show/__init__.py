"""What the `show` command reports: `report` selects agents, and `description` lists their settings."""
