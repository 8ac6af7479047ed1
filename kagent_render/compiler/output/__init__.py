"""After the steps: lay out finished revisions as files, and load them again."""
